-- What alarms that depend on time need to keep counting after a restart. Times are milliseconds.

-- +goose Up

-- The server has listened to the organisation's events from since_ms to until_ms, except
-- during gaps (JSON). pending (JSON) has the conditions that wait for their delay.
CREATE TABLE alarm_checkpoint (
    org      TEXT   NOT NULL,
    since_ms BIGINT NOT NULL,
    until_ms BIGINT NOT NULL,
    gaps     TEXT   NOT NULL DEFAULT '[]',
    pending  TEXT   NOT NULL DEFAULT '[]',
    CONSTRAINT alarm_checkpoint_pk PRIMARY KEY (org),
    CONSTRAINT alarm_checkpoint_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
