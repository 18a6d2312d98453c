-- Rollouts, and how far each device is. Times are microseconds.

-- +goose Up

-- plan is the JSON of a rollout.Plan. slots is how many more devices may start now.
CREATE TABLE rollout (
    org        TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    name       TEXT   NOT NULL,
    version    TEXT   NOT NULL,
    plan       TEXT   NOT NULL,
    state      TEXT   NOT NULL,
    reason     TEXT   NOT NULL DEFAULT '',
    phase      BIGINT NOT NULL DEFAULT 1,
    slots      BIGINT NOT NULL DEFAULT 0,
    maker      TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    changed_at BIGINT NOT NULL,
    CONSTRAINT rollout_pk PRIMARY KEY (org, id),
    CONSTRAINT rollout_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- The columns are the fields of a rollout.Target.
CREATE TABLE rollout_device (
    org          TEXT    NOT NULL,
    rollout      TEXT    NOT NULL,
    type         TEXT    NOT NULL,
    device       TEXT    NOT NULL,
    revision     BIGINT  NOT NULL DEFAULT 0,
    superseded   BOOLEAN NOT NULL DEFAULT FALSE,
    state        TEXT    NOT NULL DEFAULT 'waiting',
    reason       TEXT    NOT NULL DEFAULT '',
    phase        BIGINT  NOT NULL DEFAULT 0,
    previous     TEXT    NOT NULL DEFAULT '',
    via          TEXT    NOT NULL DEFAULT '',
    action       BIGINT  NOT NULL DEFAULT 0,
    request      TEXT    NOT NULL DEFAULT '',
    fetched      BIGINT  NOT NULL DEFAULT 0,
    installed    BOOLEAN NOT NULL DEFAULT FALSE,
    seen         BOOLEAN NOT NULL DEFAULT FALSE,
    connects     BIGINT  NOT NULL DEFAULT 0,
    connected_at BIGINT  NOT NULL DEFAULT 0,
    started_at   BIGINT  NOT NULL DEFAULT 0,
    changed_at   BIGINT  NOT NULL DEFAULT 0,
    CONSTRAINT rollout_device_pk PRIMARY KEY (org, rollout, type, device),
    CONSTRAINT rollout_device_rollout_fk FOREIGN KEY (org, rollout) REFERENCES rollout (org, id) ON DELETE CASCADE,
    CONSTRAINT rollout_device_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX rollout_device_by_device ON rollout_device (org, type, device, state, rollout);
CREATE INDEX rollout_device_by_state ON rollout_device (org, rollout, state, type, device);
CREATE INDEX rollout_device_latest ON rollout_device (org, rollout, previous) WHERE NOT superseded;

CREATE INDEX alarm_by_source ON alarm (org, source, raised_at);
