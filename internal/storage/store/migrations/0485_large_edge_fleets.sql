-- Edge fleets of any size.

-- +goose Up

-- orders has the changes to all of a fleet's devices that some rows may still lack, with spaces between them.
-- last_order is the number of the newest: that the fleet has had, or that a device's row includes.
ALTER TABLE edge_fleet ADD COLUMN orders TEXT NOT NULL DEFAULT '';
ALTER TABLE edge_fleet ADD COLUMN last_order BIGINT NOT NULL DEFAULT 0;
ALTER TABLE edge_fleet_device ADD COLUMN last_order BIGINT NOT NULL DEFAULT 0;

-- The fleet is taking over the devices that were configured by hand before this time. 0: it is not.
ALTER TABLE edge_fleet ADD COLUMN adopt_before BIGINT NOT NULL DEFAULT 0;

-- How many rows of edge_fleet_device there are of each kind, after all orders. It changes in the same transactions as they do.
CREATE TABLE edge_fleet_count (
    org    TEXT    NOT NULL,
    fleet  TEXT    NOT NULL,
    state  TEXT    NOT NULL,
    stale  BOOLEAN NOT NULL DEFAULT FALSE,
    phased BOOLEAN NOT NULL DEFAULT FALSE,
    total  BIGINT  NOT NULL,
    CONSTRAINT edge_fleet_count_pk PRIMARY KEY (org, fleet, state, stale, phased),
    CONSTRAINT edge_fleet_count_fleet_fk FOREIGN KEY (org, fleet) REFERENCES edge_fleet (org, name) ON DELETE CASCADE
);
INSERT INTO edge_fleet_count (org, fleet, state, stale, phased, total)
    SELECT org, fleet, state, stale, phased, COUNT(*) FROM edge_fleet_device GROUP BY org, fleet, state, stale, phased;

CREATE UNIQUE INDEX edge_fleet_device_by_state ON edge_fleet_device (org, fleet, state, type, device);
CREATE UNIQUE INDEX edge_fleet_device_problems ON edge_fleet_device (org, fleet, type, device) WHERE reason <> '';
CREATE UNIQUE INDEX edge_device_manual ON edge_device (org, type, device) WHERE manual;
