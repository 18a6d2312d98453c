-- A device can be handed over to another customer, and stated exchanges of meters stay with the history.

-- +goose Up

-- A tombstone with handed_at is a hand-over, which was made at deleted_at: the device lives on, and its
-- readings belong to the next customer from handed_at on.
ALTER TABLE device_tombstone ADD COLUMN handed_at BIGINT NOT NULL DEFAULT 0;

-- The groups of a hand-over. side is from, to or stayed. source is type:device.
CREATE TABLE handover_group (
    org      TEXT   NOT NULL,
    source   TEXT   NOT NULL,
    made_at  BIGINT NOT NULL,
    group_id TEXT   NOT NULL,
    side     TEXT   NOT NULL,
    type     TEXT   NOT NULL,
    device   TEXT   NOT NULL,
    CONSTRAINT handover_group_pk PRIMARY KEY (org, source, made_at, group_id),
    CONSTRAINT handover_group_tombstone_fk FOREIGN KEY (org, source, made_at) REFERENCES device_tombstone (org, source, deleted_at) ON DELETE CASCADE,
    CONSTRAINT handover_group_group_fk FOREIGN KEY (org, group_id) REFERENCES resource_group (org, id) ON DELETE CASCADE
);
CREATE INDEX handover_group_by_group ON handover_group (org, group_id, side, type, device);

-- As before, but without the foreign key to the device. source may also be a former name.
ALTER TABLE meter_exchange RENAME TO device_meter_exchange;
DROP INDEX meter_exchange_by_source;
DROP INDEX meter_exchange_by_device;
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
    CONSTRAINT meter_exchange_id_pk PRIMARY KEY (org, id),
    CONSTRAINT meter_exchange_of_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
INSERT INTO meter_exchange (org, id, source, type, device, channel, exchanged_at, old_reading, new_reading)
SELECT org, id, source, type, device, channel, exchanged_at, old_reading, new_reading FROM device_meter_exchange;
DROP TABLE device_meter_exchange;
CREATE UNIQUE INDEX meter_exchange_by_source ON meter_exchange (org, source, channel, exchanged_at);
