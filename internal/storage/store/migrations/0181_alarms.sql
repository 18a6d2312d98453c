-- Conditions on readings, and each time one was met. Times are microseconds.

-- +goose Up

-- definition is the JSON of an alarm.Rule.
CREATE TABLE alarm_rule (
    org        TEXT NOT NULL,
    name       TEXT NOT NULL,
    definition TEXT NOT NULL,
    CONSTRAINT alarm_rule_pk PRIMARY KEY (org, name),
    CONSTRAINT alarm_rule_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- An alarm stands while cleared_at is 0. published is the last state sent over MQTT.
CREATE TABLE alarm (
    org        TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    rule       TEXT   NOT NULL,
    source     TEXT   NOT NULL,
    severity   TEXT   NOT NULL,
    summary    TEXT   NOT NULL,
    state      TEXT   NOT NULL,
    published  TEXT   NOT NULL DEFAULT '',
    raised_at  BIGINT NOT NULL,
    cleared_at BIGINT NOT NULL DEFAULT 0,
    reading_at BIGINT NOT NULL, -- of the last reading behind its state
    acked_at   BIGINT NOT NULL DEFAULT 0,
    acked_by   TEXT   NOT NULL DEFAULT '',
    comment    TEXT   NOT NULL DEFAULT '',
    CONSTRAINT alarm_pk PRIMARY KEY (org, id),
    CONSTRAINT alarm_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE UNIQUE INDEX alarm_standing ON alarm (org, rule, source) WHERE cleared_at = 0;
CREATE INDEX alarm_by_end ON alarm (org, cleared_at);
CREATE INDEX alarm_unpublished ON alarm (raised_at) WHERE published <> state;
