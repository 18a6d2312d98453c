-- Who reads the installation's numbers.

-- +goose Up

-- A monitor is a program, such as Prometheus. used_at is when it came last, to the
-- hour; 0: never.
CREATE TABLE monitor (
    name       TEXT   NOT NULL,
    hash       BYTEA  NOT NULL,
    created_at BIGINT NOT NULL,
    used_at    BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT monitor_pk PRIMARY KEY (name),
    CONSTRAINT monitor_by_hash UNIQUE (hash)
);
