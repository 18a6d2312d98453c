-- Package automation explains these tables. A time of 0 means none.

-- +goose Up
CREATE TABLE automation (
    org        TEXT    NOT NULL,
    id         TEXT    NOT NULL,
    name       TEXT    NOT NULL,
    namespace  TEXT    NOT NULL, -- the owner of a personal one; else empty
    owner      TEXT    NOT NULL,
    rights     TEXT    NOT NULL, -- the JSON of an iam.StoredActor
    definition TEXT    NOT NULL, -- sealed JSON
    alarm_rule TEXT    NOT NULL,
    group_id   TEXT    NOT NULL,
    paused     BOOLEAN NOT NULL,
    reason     TEXT    NOT NULL, -- why it is paused, if no person did that
    changed_at BIGINT  NOT NULL,
    next_at    BIGINT  NOT NULL,
    planned_at BIGINT  NOT NULL, -- when next_at was computed
    firing     BOOLEAN NOT NULL,
    rested_at  BIGINT  NOT NULL,
    CONSTRAINT automation_pk PRIMARY KEY (org, id),
    CONSTRAINT automation_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE UNIQUE INDEX automation_name ON automation (org, name, namespace);
CREATE INDEX automation_owner ON automation (org, owner);
CREATE INDEX automation_rule ON automation (org, alarm_rule);
CREATE INDEX automation_due ON automation (next_at) WHERE next_at > 0;

-- The devices that an automation names.
CREATE TABLE automation_device (
    org        TEXT NOT NULL,
    automation TEXT NOT NULL,
    type       TEXT NOT NULL,
    device     TEXT NOT NULL,
    CONSTRAINT automation_device_pk PRIMARY KEY (org, automation, type, device),
    CONSTRAINT automation_device_automation_fk FOREIGN KEY (org, automation) REFERENCES automation (org, id) ON DELETE CASCADE,
    CONSTRAINT automation_device_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX automation_device_device ON automation_device (org, type, device);

CREATE TABLE automation_run (
    org        TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    automation TEXT   NOT NULL,
    turn       BIGINT NOT NULL, -- its place in the queue; 0 once it has left that
    check_at   BIGINT NOT NULL, -- when to look again at its commands or e-mails
    version    BIGINT NOT NULL,
    progress   TEXT   NOT NULL, -- JSON
    CONSTRAINT automation_run_pk PRIMARY KEY (org, id),
    CONSTRAINT automation_run_automation_fk FOREIGN KEY (org, automation) REFERENCES automation (org, id) ON DELETE CASCADE
);
CREATE INDEX automation_run_automation ON automation_run (org, automation, id);
CREATE INDEX automation_run_queued ON automation_run (org, turn, id) WHERE turn > 0;
CREATE INDEX automation_run_check ON automation_run (check_at) WHERE check_at > 0;

-- The devices that a run is for by name, and the first of those whose state it could not set.
CREATE TABLE automation_run_device (
    org     TEXT NOT NULL,
    run     TEXT NOT NULL,
    type    TEXT NOT NULL,
    device  TEXT NOT NULL,
    problem TEXT NOT NULL,
    CONSTRAINT automation_run_device_pk PRIMARY KEY (org, run, type, device),
    CONSTRAINT automation_run_device_run_fk FOREIGN KEY (org, run) REFERENCES automation_run (org, id) ON DELETE CASCADE,
    CONSTRAINT automation_run_device_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX automation_run_device_device ON automation_run_device (org, type, device);

-- The alarms that have changed lately, of the rules that have automations.
CREATE TABLE automation_alarm (
    org        TEXT    NOT NULL,
    source     TEXT    NOT NULL,
    rule       TEXT    NOT NULL,
    firing     BOOLEAN NOT NULL,
    pending    BIGINT  NOT NULL, -- how many changes the automations have not seen
    changed_at BIGINT  NOT NULL,
    rested_at  BIGINT  NOT NULL,
    CONSTRAINT automation_alarm_pk PRIMARY KEY (org, source, rule),
    CONSTRAINT automation_alarm_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX automation_alarm_pending ON automation_alarm (org, rule, rested_at) WHERE pending > 0;
