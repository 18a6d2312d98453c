-- Connections to brokers elsewhere that pass messages on.

-- +goose Up

-- key is the API key that the bridge is here. settings is JSON; secrets are sealed
-- with the organisation's key.
CREATE TABLE bridge (
    org        TEXT    NOT NULL,
    name       TEXT    NOT NULL,
    key        TEXT    NOT NULL,
    settings   TEXT    NOT NULL,
    secrets    BYTEA   NOT NULL,
    disabled   BOOLEAN NOT NULL DEFAULT FALSE,
    created_at BIGINT  NOT NULL,
    CONSTRAINT bridge_pk PRIMARY KEY (org, name),
    CONSTRAINT bridge_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE UNIQUE INDEX bridge_by_key ON bridge (org, key);
