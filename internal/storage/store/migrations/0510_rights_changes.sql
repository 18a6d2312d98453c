-- +goose Up
-- The latest changes of rights, from which a cluster's nodes catch up after a change of leader.
-- A single server writes nothing here. See package rightslog.
CREATE TABLE rights_change (
    seq      BIGINT  NOT NULL,
    tag      BIGINT  NOT NULL,
    setup    TEXT    NOT NULL,
    everyone BOOLEAN NOT NULL DEFAULT FALSE,
    buckets  TEXT    NOT NULL,
    CONSTRAINT rights_change_pk PRIMARY KEY (seq)
);
