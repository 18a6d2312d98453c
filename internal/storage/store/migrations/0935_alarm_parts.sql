-- A rule on celsius also watches celsius[room=hall], with alarms of its own. part is the label, with its brackets, or empty.

-- +goose Up
ALTER TABLE alarm ADD COLUMN part TEXT NOT NULL DEFAULT '';
DROP INDEX alarm_standing;
CREATE UNIQUE INDEX alarm_standing ON alarm (org, rule, source, part) WHERE cleared_at = 0;

-- SQLite cannot change a primary key.
CREATE TABLE alarm_pending_before AS SELECT * FROM alarm_pending;
DROP TABLE alarm_pending;
CREATE TABLE alarm_pending (
    org      TEXT   NOT NULL,
    rule     TEXT   NOT NULL,
    source   TEXT   NOT NULL,
    version  BIGINT NOT NULL,
    epoch_ms BIGINT NOT NULL,
    since_ms BIGINT NOT NULL,
    part     TEXT   NOT NULL DEFAULT '',
    CONSTRAINT alarm_pending_pk PRIMARY KEY (org, rule, source, part),
    CONSTRAINT alarm_pending_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
INSERT INTO alarm_pending (org, rule, source, version, epoch_ms, since_ms) SELECT org, rule, source, version, epoch_ms, since_ms FROM alarm_pending_before;
DROP TABLE alarm_pending_before;

CREATE TABLE alarm_late_before AS SELECT * FROM alarm_late;
DROP TABLE alarm_late;
CREATE TABLE alarm_late (
    org        TEXT   NOT NULL,
    rule       TEXT   NOT NULL,
    source     TEXT   NOT NULL,
    hour       BIGINT NOT NULL,
    from_ms    BIGINT NOT NULL,
    to_ms      BIGINT NOT NULL,
    first_ms   BIGINT NOT NULL,
    arrived_ms BIGINT NOT NULL,
    retry_ms   BIGINT NOT NULL DEFAULT 0,
    part       TEXT   NOT NULL DEFAULT '',
    CONSTRAINT alarm_late_pk PRIMARY KEY (org, rule, source, part, hour),
    CONSTRAINT alarm_late_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
INSERT INTO alarm_late (org, rule, source, hour, from_ms, to_ms, first_ms, arrived_ms, retry_ms)
    SELECT org, rule, source, hour, from_ms, to_ms, first_ms, arrived_ms, retry_ms FROM alarm_late_before;
DROP TABLE alarm_late_before;
