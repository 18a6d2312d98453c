-- The named shadows of AWS IoT. Bodies are sealed, and count in state_org.bytes, like those of state_document.

-- +goose Up

-- The row with the empty name has no body. Its version is the highest of the device's deleted
-- shadows, from which a new one goes on.
CREATE TABLE state_shadow (
    org     TEXT   NOT NULL,
    type    TEXT   NOT NULL,
    device  TEXT   NOT NULL,
    name    TEXT   NOT NULL,
    version BIGINT NOT NULL,
    body    BYTEA,
    CONSTRAINT state_shadow_pk PRIMARY KEY (org, type, device, name),
    CONSTRAINT state_shadow_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
