-- The latest event of each name of devices, for organisations that want it kept.

-- +goose Up

CREATE TABLE latest_config (
    org  TEXT    NOT NULL,
    kept BOOLEAN NOT NULL,
    days BIGINT  NOT NULL,
    CONSTRAINT latest_config_pk PRIMARY KEY (org),
    CONSTRAINT latest_config_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- payload is sealed with the organisation's key.
CREATE TABLE latest_event (
    org         TEXT   NOT NULL,
    type        TEXT   NOT NULL,
    device      TEXT   NOT NULL,
    event       TEXT   NOT NULL,
    format      TEXT   NOT NULL,
    payload     BYTEA  NOT NULL,
    received_at BIGINT NOT NULL,
    CONSTRAINT latest_event_pk PRIMARY KEY (org, type, device, event),
    CONSTRAINT latest_event_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX latest_event_by_age ON latest_event (org, received_at);
