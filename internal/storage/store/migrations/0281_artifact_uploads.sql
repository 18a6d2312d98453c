-- Uploads of artifacts that can be resumed. Times are microseconds.

-- +goose Up

-- received counts the bytes in stored parts, and is always less than size. repeated says
-- that the version exists, and its stored file is not known to be damaged.
CREATE TABLE artifact_upload (
    org        TEXT    NOT NULL,
    id         TEXT    NOT NULL,
    name       TEXT    NOT NULL,
    version    TEXT    NOT NULL,
    size       BIGINT  NOT NULL,
    sha256     TEXT    NOT NULL,
    received   BIGINT  NOT NULL,
    repeated   BOOLEAN NOT NULL,
    maker      TEXT    NOT NULL,
    expires_at BIGINT  NOT NULL,
    CONSTRAINT artifact_upload_pk PRIMARY KEY (org, id),
    CONSTRAINT artifact_upload_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE UNIQUE INDEX artifact_upload_by_version ON artifact_upload (org, name, version);
