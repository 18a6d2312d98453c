-- Deleted devices, so that a later one with the same id is told apart. Times are milliseconds.

-- +goose Up

-- What arrives from reused_at on belongs to the next device with the id; 0: there is none yet.
-- pending counts the changes that the stores outside this database have yet to follow.
CREATE TABLE device_tombstone (
    org        TEXT   NOT NULL,
    source     TEXT   NOT NULL, -- TYPE:ID
    deleted_at BIGINT NOT NULL,
    reused_at  BIGINT NOT NULL DEFAULT 0,
    erased_at  BIGINT NOT NULL DEFAULT 0,
    pending    BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT device_tombstone_pk PRIMARY KEY (org, source, deleted_at),
    CONSTRAINT device_tombstone_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX device_tombstone_by_reuse ON device_tombstone (org, reused_at);
CREATE INDEX device_tombstone_pending ON device_tombstone (org, pending) WHERE pending > 0;

-- The organisations whose devices an earlier release may have deleted without a tombstone.
CREATE TABLE tombstone_backfill (
    org TEXT NOT NULL,
    CONSTRAINT tombstone_backfill_pk PRIMARY KEY (org),
    CONSTRAINT tombstone_backfill_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
INSERT INTO tombstone_backfill (org) SELECT id FROM org;
