-- Imports can replace readings, and a channel remembers when its unit changed.

-- +goose Up

ALTER TABLE reading_import ADD COLUMN on_conflict TEXT NOT NULL DEFAULT '';

-- Before at_ms, the channel was recorded in unit, and then in next_unit. It is about all devices of a type or, if that is empty, about one source.
-- factor and shift are decimal numbers that convert the earlier readings; factor is 0 if nothing does.
CREATE TABLE unit_change (
    org        TEXT    NOT NULL,
    channel    TEXT    NOT NULL,
    type       TEXT    NOT NULL,
    source     TEXT    NOT NULL,
    at_ms      BIGINT  NOT NULL,
    stamp      BIGINT  NOT NULL, -- orders the conversions of a channel
    unit       TEXT    NOT NULL,
    next_unit  TEXT    NOT NULL,
    factor     TEXT    NOT NULL,
    shift      TEXT    NOT NULL,
    converting BOOLEAN NOT NULL DEFAULT FALSE,
    CONSTRAINT unit_change_pk PRIMARY KEY (org, channel, type, source, at_ms),
    CONSTRAINT unit_change_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX unit_change_by_source ON unit_change (org, source);
