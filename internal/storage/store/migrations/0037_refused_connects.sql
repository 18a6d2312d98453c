-- How many connects were refused by network rules and by connection policies.

-- +goose Up

-- hour is the number of the hour since 1970; type is the device type, or empty for
-- what is no device; cause is "network" or "policy".
CREATE TABLE refused_connect (
    org   TEXT   NOT NULL,
    hour  BIGINT NOT NULL,
    type  TEXT   NOT NULL,
    cause TEXT   NOT NULL,
    count BIGINT NOT NULL,
    CONSTRAINT refused_connect_pk PRIMARY KEY (org, hour, type, cause),
    CONSTRAINT refused_connect_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX refused_connect_hour ON refused_connect (hour);
