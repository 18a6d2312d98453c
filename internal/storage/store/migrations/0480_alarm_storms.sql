-- Alarms for fleets of any size. Times are microseconds, unless they end in _ms.

-- +goose Up

-- A grouped alarm was raised in a storm, and has no alert of its own.
ALTER TABLE alarm ADD COLUMN grouped BOOLEAN NOT NULL DEFAULT FALSE;

DROP INDEX alarm_by_end;
DROP INDEX alarm_unpublished;
CREATE INDEX alarm_unpublished ON alarm (org, raised_at) WHERE published <> state;
CREATE INDEX alarm_standing_by_time ON alarm (org, raised_at, id) WHERE cleared_at = 0;
CREATE INDEX alarm_cleared_by_time ON alarm (org, raised_at, id) WHERE cleared_at > 0;

-- The grouped alarms of a rule: how many were raised, and how many of them were notified.
CREATE TABLE alarm_storm (
    org       TEXT   NOT NULL,
    rule      TEXT   NOT NULL,
    severity  TEXT   NOT NULL,
    wording   TEXT   NOT NULL, -- the rule's condition
    alert     TEXT   NOT NULL DEFAULT '',
    raised    BIGINT NOT NULL,
    notified  BIGINT NOT NULL DEFAULT 0,
    raised_at BIGINT NOT NULL, -- of the latest alarm
    due_at    BIGINT NOT NULL, -- of the next notification
    CONSTRAINT alarm_storm_pk PRIMARY KEY (org, rule),
    CONSTRAINT alarm_storm_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- The alarms that a deleted or replaced rule raised up to until_at are still to be cleared.
CREATE TABLE alarm_cleanup (
    org      TEXT   NOT NULL,
    rule     TEXT   NOT NULL,
    channel  TEXT   NOT NULL,
    reason   TEXT   NOT NULL,
    until_at BIGINT NOT NULL,
    CONSTRAINT alarm_cleanup_pk PRIMARY KEY (org, rule),
    CONSTRAINT alarm_cleanup_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- Violations that wait for their rule's delay. A row counts while version is the rule's,
-- and epoch_ms is the since_ms of alarm_checkpoint.
CREATE TABLE alarm_pending (
    org      TEXT   NOT NULL,
    rule     TEXT   NOT NULL,
    source   TEXT   NOT NULL,
    version  BIGINT NOT NULL,
    epoch_ms BIGINT NOT NULL,
    since_ms BIGINT NOT NULL,
    CONSTRAINT alarm_pending_pk PRIMARY KEY (org, rule, source),
    CONSTRAINT alarm_pending_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
