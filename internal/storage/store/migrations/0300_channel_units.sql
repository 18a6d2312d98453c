-- The units of history channels, as their events last named them.

-- +goose Up

-- source is a device as TYPE:ID, or a topic. Like its readings, a unit outlives its device.
CREATE TABLE channel_unit (
    org     TEXT NOT NULL,
    source  TEXT NOT NULL,
    channel TEXT NOT NULL,
    unit    TEXT NOT NULL,
    CONSTRAINT channel_unit_pk PRIMARY KEY (org, source, channel),
    CONSTRAINT channel_unit_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
