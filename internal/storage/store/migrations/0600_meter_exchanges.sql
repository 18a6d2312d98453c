-- The owner's statements that a meter was exchanged.

-- +goose Up

-- source is TYPE:ID or a topic; type and device are NULL for a topic. exchanged_at is in microseconds.
-- The readings are decimal numbers, in the unit that the source sends.
CREATE TABLE meter_exchange (
    org          TEXT   NOT NULL,
    id           TEXT   NOT NULL,
    source       TEXT   NOT NULL,
    type         TEXT,
    device       TEXT,
    channel      TEXT   NOT NULL,
    exchanged_at BIGINT NOT NULL,
    old_reading  TEXT   NOT NULL,
    new_reading  TEXT   NOT NULL,
    CONSTRAINT meter_exchange_pk PRIMARY KEY (org, id),
    CONSTRAINT meter_exchange_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE,
    CONSTRAINT meter_exchange_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE UNIQUE INDEX meter_exchange_by_source ON meter_exchange (org, source, channel, exchanged_at);
CREATE INDEX meter_exchange_by_device ON meter_exchange (org, type, device);
