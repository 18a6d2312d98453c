-- One command to the devices of a selector.

-- +goose Up

-- request is the JSON of the selector and the options. payload is sealed, and shared by the commands.
-- position is the last device that was looked at, as TYPE:ID. first_id and last_id bound the ids of the commands.
-- expires_at is that of the last to expire. cancelled_at is 0 unless it was cancelled.
CREATE TABLE command_broadcast (
    org          TEXT   NOT NULL,
    id           TEXT   NOT NULL,
    request      TEXT   NOT NULL,
    sender       TEXT   NOT NULL,
    rights       TEXT   NOT NULL,
    state        TEXT   NOT NULL,
    reason       TEXT   NOT NULL,
    position     TEXT   NOT NULL,
    first_id     TEXT   NOT NULL,
    last_id      TEXT   NOT NULL,
    created_at   BIGINT NOT NULL,
    expires_at   BIGINT NOT NULL,
    cancelled_at BIGINT NOT NULL,
    payload      BYTEA  NOT NULL,
    CONSTRAINT command_broadcast_pk PRIMARY KEY (org, id),
    CONSTRAINT command_broadcast_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX command_broadcast_queueing ON command_broadcast (org, id) WHERE state = 'queueing';

-- How many commands of a broadcast have each stored status. It includes those that have been deleted since.
CREATE TABLE command_count (
    org       TEXT    NOT NULL,
    broadcast TEXT    NOT NULL,
    status    TEXT    NOT NULL,
    can_reply BOOLEAN NOT NULL,
    total     BIGINT  NOT NULL,
    CONSTRAINT command_count_pk PRIMARY KEY (org, broadcast, status, can_reply),
    CONSTRAINT command_count_broadcast_fk FOREIGN KEY (org, broadcast) REFERENCES command_broadcast (org, id) ON DELETE CASCADE
);

-- A command of a broadcast has no payload and no rights of its own. The size of the first includes the shared payload.
ALTER TABLE device_command ADD COLUMN broadcast TEXT NOT NULL DEFAULT '';
-- id_field is where the command's id is put into the payload. Earlier formats stored the payload with it.
ALTER TABLE device_command ADD COLUMN id_field TEXT NOT NULL DEFAULT '';

DROP INDEX device_command_queued;
CREATE UNIQUE INDEX device_command_queued ON device_command (org, type, device, status, seq) WHERE status = 'queued';
CREATE UNIQUE INDEX device_command_by_status ON device_command (org, status, id);
CREATE INDEX device_command_large ON device_command (org, status, expires_at) WHERE status = 'queued' AND size > 1024;
