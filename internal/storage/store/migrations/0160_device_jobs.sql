-- What is done with many devices, one after the other.

-- +goose Up

-- devices names the devices, one a line, or is empty: then all that filter finds. maker is
-- in whose name it is done, as kind:org:id, and actor what else decides what that may do.
-- position is how far it has come. total is 0 if it is not known.
CREATE TABLE device_job (
    org        TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    action     TEXT   NOT NULL,
    filter     TEXT   NOT NULL,
    devices    TEXT   NOT NULL,
    maker      TEXT   NOT NULL,
    actor      TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    ended_at   BIGINT NOT NULL DEFAULT 0,
    state      TEXT   NOT NULL,
    problem    TEXT   NOT NULL DEFAULT '',
    position   TEXT   NOT NULL DEFAULT '',
    total      BIGINT NOT NULL,
    done       BIGINT NOT NULL DEFAULT 0,
    failed     BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT device_job_pk PRIMARY KEY (org, id),
    CONSTRAINT device_job_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX device_job_running ON device_job (id) WHERE state = 'running';

-- The first devices with which it could not be done.
CREATE TABLE device_job_failure (
    org     TEXT NOT NULL,
    job     TEXT NOT NULL,
    type    TEXT NOT NULL,
    device  TEXT NOT NULL,
    message TEXT NOT NULL,
    CONSTRAINT device_job_failure_pk PRIMARY KEY (org, job, type, device),
    CONSTRAINT device_job_failure_job_fk FOREIGN KEY (org, job) REFERENCES device_job (org, id) ON DELETE CASCADE
);
