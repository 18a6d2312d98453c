-- A certificate authority that began in a server and is a process of its own now.

-- +goose Up

-- What tells the names of its authorities from those of others. It follows from the
-- master key, which was another one before.
CREATE TABLE ca_mark (
    id   BIGINT NOT NULL,
    mark TEXT   NOT NULL,
    CONSTRAINT ca_mark_pk PRIMARY KEY (id),
    CONSTRAINT ca_mark_single CHECK (id = 1)
);
