-- The times at which a device that stays connected was away. A value that it would have reported only on a change is unknown then.

-- +goose Up
-- Times are Unix milliseconds. to_ms is far in the future while the device is away.
CREATE TABLE outage (
    org     TEXT   NOT NULL,
    type    TEXT   NOT NULL,
    device  TEXT   NOT NULL,
    from_ms BIGINT NOT NULL,
    to_ms   BIGINT NOT NULL,
    CONSTRAINT outage_pk PRIMARY KEY (org, type, device, from_ms),
    CONSTRAINT outage_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX outage_end ON outage (org, to_ms);
