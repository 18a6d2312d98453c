-- Renewals of certificates, one after the other, so that a copy of a key shows.

-- +goose Up

-- line is the id of the enrolment with which it began. key_hash NULL: issued before this was kept. used_at is when it was first
-- presented, 0: it was not. late_at is when a device that renews in time has the next
-- one.
ALTER TABLE device_certificate ADD COLUMN line TEXT NOT NULL DEFAULT '';
ALTER TABLE device_certificate ADD COLUMN generation BIGINT NOT NULL DEFAULT 1;
ALTER TABLE device_certificate ADD COLUMN key_hash BYTEA;
ALTER TABLE device_certificate ADD COLUMN used_at BIGINT NOT NULL DEFAULT 0;
ALTER TABLE device_certificate ADD COLUMN late_at BIGINT NOT NULL DEFAULT 0;
UPDATE device_certificate SET line = serial, late_at = not_after - (not_after - issued_at) / 6;
CREATE INDEX device_certificate_by_lateness ON device_certificate (late_at);

-- Whether devices renew a certificate that has ended: for how many days after, and
-- how often. Without a row it is as the program says.
CREATE TABLE recovery_policy (
    org   TEXT   NOT NULL,
    days  BIGINT NOT NULL,
    times BIGINT NOT NULL,
    CONSTRAINT recovery_policy_pk PRIMARY KEY (org),
    CONSTRAINT recovery_policy_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- How often a device did, since it was given an enrolment token.
CREATE TABLE certificate_recovery (
    org    TEXT   NOT NULL,
    type   TEXT   NOT NULL,
    device TEXT   NOT NULL,
    times  BIGINT NOT NULL,
    CONSTRAINT certificate_recovery_pk PRIMARY KEY (org, type, device),
    CONSTRAINT certificate_recovery_device_fk FOREIGN KEY (org, type, device)
        REFERENCES device (org, type, id) ON DELETE CASCADE
);
