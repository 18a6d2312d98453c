-- Fleets: one configuration with variables for many edge devices. Times are microseconds.

-- +goose Up

-- settings is the JSON of an edgehub.EdgeFleetSettings. group_created_at tells the fleet's
-- group from a later one with the same ID.
CREATE TABLE edge_fleet (
    org              TEXT    NOT NULL,
    name             TEXT    NOT NULL,
    settings         TEXT    NOT NULL,
    group_created_at BIGINT  NOT NULL,
    revision         BIGINT  NOT NULL,
    state            TEXT    NOT NULL,
    reason           TEXT    NOT NULL,
    phase            BIGINT  NOT NULL,
    checked          BOOLEAN NOT NULL DEFAULT FALSE,
    skip_invalid     BOOLEAN NOT NULL DEFAULT FALSE,
    ignore_window    BOOLEAN NOT NULL DEFAULT FALSE,
    created_at       BIGINT  NOT NULL,
    changed_at       BIGINT  NOT NULL,
    CONSTRAINT edge_fleet_pk PRIMARY KEY (org, name),
    CONSTRAINT edge_fleet_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- previous is the revision to go back to, or 0. id is never used again, unlike number.
CREATE TABLE edge_fleet_revision (
    org        TEXT   NOT NULL,
    fleet      TEXT   NOT NULL,
    number     BIGINT NOT NULL,
    id         TEXT   NOT NULL,
    previous   BIGINT NOT NULL,
    comment    TEXT   NOT NULL,
    created_by TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    content    TEXT   NOT NULL,
    CONSTRAINT edge_fleet_revision_pk PRIMARY KEY (org, fleet, number),
    CONSTRAINT edge_fleet_revision_fleet_fk FOREIGN KEY (org, fleet) REFERENCES edge_fleet (org, name) ON DELETE CASCADE
);

-- The columns are the fields of an edgehub.progress.
CREATE TABLE edge_fleet_device (
    org        TEXT    NOT NULL,
    fleet      TEXT    NOT NULL,
    type       TEXT    NOT NULL,
    device     TEXT    NOT NULL,
    state      TEXT    NOT NULL,
    reason     TEXT    NOT NULL,
    digest     TEXT    NOT NULL,
    stale      BOOLEAN NOT NULL DEFAULT FALSE,
    phased     BOOLEAN NOT NULL DEFAULT FALSE,
    sent       BOOLEAN NOT NULL DEFAULT FALSE,
    problems   TEXT    NOT NULL,
    changed_at BIGINT  NOT NULL,
    CONSTRAINT edge_fleet_device_pk PRIMARY KEY (org, fleet, type, device),
    CONSTRAINT edge_fleet_device_fleet_fk FOREIGN KEY (org, fleet) REFERENCES edge_fleet (org, name) ON DELETE CASCADE,
    CONSTRAINT edge_fleet_device_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX edge_fleet_device_by_device ON edge_fleet_device (org, type, device);

-- content is a JSON object of texts.
CREATE TABLE edge_variables (
    org     TEXT NOT NULL,
    type    TEXT NOT NULL,
    device  TEXT NOT NULL,
    content TEXT NOT NULL,
    CONSTRAINT edge_variables_pk PRIMARY KEY (org, type, device),
    CONSTRAINT edge_variables_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);

-- The text that the versions from one template share. id is its SHA-256.
CREATE TABLE edge_skeleton (
    org     TEXT NOT NULL,
    id      TEXT NOT NULL,
    content TEXT NOT NULL,
    CONSTRAINT edge_skeleton_pk PRIMARY KEY (org, id),
    CONSTRAINT edge_skeleton_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- The content of a version with a skeleton is the JSON array of what fills it.
ALTER TABLE edge_version ADD COLUMN skeleton TEXT NOT NULL DEFAULT '';
ALTER TABLE edge_version ADD COLUMN fleet TEXT NOT NULL DEFAULT '';
ALTER TABLE edge_version ADD COLUMN revision BIGINT NOT NULL DEFAULT 0;
CREATE INDEX edge_version_by_skeleton ON edge_version (org, skeleton);

-- manual: somebody configured the device by hand, so fleets leave it alone.
-- wanted_digest identifies the text of the newest version, if that came from a fleet.
ALTER TABLE edge_device ADD COLUMN manual BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE edge_device ADD COLUMN wanted_digest TEXT NOT NULL DEFAULT '';
UPDATE edge_device SET manual = TRUE WHERE wanted > 0;
