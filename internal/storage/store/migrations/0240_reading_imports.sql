-- Imports of readings that have their audit record, and may still send readings.

-- +goose Up

-- maker is who started it, as kind:org:id. sources is a JSON list of devices or topics; an
-- empty one allows all that the maker may publish for. The times are Unix milliseconds.
-- remaining counts readings. last_batch is the digest of the batch that was charged last.
CREATE TABLE reading_import (
    org        TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    maker      TEXT   NOT NULL,
    sources    TEXT   NOT NULL,
    first_at   BIGINT NOT NULL,
    last_at    BIGINT NOT NULL,
    remaining  BIGINT NOT NULL,
    last_batch TEXT   NOT NULL DEFAULT '',
    expires_at BIGINT NOT NULL,
    CONSTRAINT reading_import_pk PRIMARY KEY (org, id),
    CONSTRAINT reading_import_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
