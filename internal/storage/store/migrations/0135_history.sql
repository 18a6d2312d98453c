-- What organisations have used, minute by minute and coarser.

-- +goose Up

-- A row is a part of time, width seconds long, that began at the Unix second at. Parts
-- of one width take turns in a fixed number of slots, so that the table does not grow.
-- kept_in is in microseconds.
CREATE TABLE history (
    org         TEXT   NOT NULL,
    width       BIGINT NOT NULL,
    slot        BIGINT NOT NULL,
    at          BIGINT NOT NULL,
    connections BIGINT NOT NULL,
    received    BIGINT NOT NULL,
    sent        BIGINT NOT NULL,
    bytes       BIGINT NOT NULL,
    stored      BIGINT NOT NULL,
    kept_in     BIGINT NOT NULL,
    CONSTRAINT history_pk PRIMARY KEY (org, width, slot),
    CONSTRAINT history_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
