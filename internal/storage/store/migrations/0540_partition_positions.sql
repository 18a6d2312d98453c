-- +goose Up
-- The partition of the organisation whose worker retries a failed message.
ALTER TABLE route_failure ADD COLUMN part BIGINT NOT NULL DEFAULT 0;

-- How far the events of each further partition have counted. twin_position has partition 0, and the sessions' name.
CREATE TABLE twin_partition (
    org      TEXT   NOT NULL,
    part     BIGINT NOT NULL,
    position BIGINT NOT NULL,
    CONSTRAINT twin_partition_pk PRIMARY KEY (org, part),
    CONSTRAINT twin_partition_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
