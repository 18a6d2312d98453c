-- Who is connected, and since when not; and what organisations use in a day.

-- +goose Up

-- client is the client identifier of a device, a gateway or an application. uid is that
-- of its device: what is said about one that was deleted is not about the next of that
-- name. log has lines, the latest first.
CREATE TABLE client_state (
    org             TEXT    NOT NULL,
    client          TEXT    NOT NULL,
    kind            BIGINT  NOT NULL,
    type            TEXT    NOT NULL,
    device          TEXT    NOT NULL,
    uid             TEXT    NOT NULL,
    connected       BOOLEAN NOT NULL,
    connected_at    BIGINT  NOT NULL,
    disconnected_at BIGINT  NOT NULL,
    cause           TEXT    NOT NULL,
    reason          TEXT    NOT NULL,
    protocol        TEXT    NOT NULL,
    address         TEXT    NOT NULL,
    log             TEXT    NOT NULL,
    CONSTRAINT client_state_pk PRIMARY KEY (org, client),
    CONSTRAINT client_state_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
-- How many applications an organisation has is asked for each new one.
CREATE INDEX client_state_by_kind ON client_state (org, kind);

-- day counts from 1970. devices is how many were connected on it.
CREATE TABLE usage_day (
    org     TEXT   NOT NULL,
    day     BIGINT NOT NULL,
    bytes   BIGINT NOT NULL DEFAULT 0,
    devices BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT usage_day_pk PRIMARY KEY (org, day),
    CONSTRAINT usage_day_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
