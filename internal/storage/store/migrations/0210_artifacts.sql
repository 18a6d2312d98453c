-- Versioned files, their signatures, download tokens and the download log. Times are microseconds.

-- +goose Up

-- A deleted version keeps its row, so that it can never mean another file.
CREATE TABLE artifact (
    org        TEXT   NOT NULL,
    name       TEXT   NOT NULL,
    version    TEXT   NOT NULL,
    size       BIGINT NOT NULL,
    sha256     TEXT   NOT NULL,
    sha1       TEXT   NOT NULL,
    md5        TEXT   NOT NULL,
    state      TEXT   NOT NULL,
    reason     TEXT   NOT NULL DEFAULT '',
    downloads  BIGINT NOT NULL DEFAULT 0,
    maker      TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    CONSTRAINT artifact_pk PRIMARY KEY (org, name, version),
    CONSTRAINT artifact_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

CREATE TABLE artifact_retention (
    org      TEXT   NOT NULL,
    name     TEXT   NOT NULL,
    versions BIGINT NOT NULL,
    days     BIGINT NOT NULL,
    CONSTRAINT artifact_retention_pk PRIMARY KEY (org, name),
    CONSTRAINT artifact_retention_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- The keys are sealed. next_key waits for a root that names it. version is that of the TUF metadata.
CREATE TABLE artifact_signer (
    org        TEXT   NOT NULL,
    online_key BYTEA  NOT NULL,
    next_key   BYTEA  NOT NULL,
    version    BIGINT NOT NULL,
    CONSTRAINT artifact_signer_pk PRIMARY KEY (org),
    CONSTRAINT artifact_signer_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

CREATE TABLE artifact_root (
    org      TEXT   NOT NULL,
    version  BIGINT NOT NULL,
    metadata TEXT   NOT NULL,
    CONSTRAINT artifact_root_pk PRIMARY KEY (org, version),
    CONSTRAINT artifact_root_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- names are comma-separated patterns. A limit of 0 is none.
CREATE TABLE artifact_token (
    org           TEXT   NOT NULL,
    id            TEXT   NOT NULL,
    hash          BYTEA  NOT NULL,
    label         TEXT   NOT NULL,
    names         TEXT   NOT NULL,
    max_downloads BIGINT NOT NULL,
    downloads     BIGINT NOT NULL DEFAULT 0,
    expires_at    BIGINT NOT NULL,
    created_at    BIGINT NOT NULL,
    CONSTRAINT artifact_token_pk PRIMARY KEY (org, id),
    CONSTRAINT artifact_token_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX artifact_token_by_hash ON artifact_token (org, hash);

-- One row covers a download with its resumptions. bytes includes what is still being sent.
CREATE TABLE artifact_download (
    org        TEXT    NOT NULL,
    id         TEXT    NOT NULL,
    name       TEXT    NOT NULL,
    version    TEXT    NOT NULL,
    who        TEXT    NOT NULL,
    address    TEXT    NOT NULL,
    agent      TEXT    NOT NULL,
    requests   BIGINT  NOT NULL,
    bytes      BIGINT  NOT NULL,
    complete   BOOLEAN NOT NULL DEFAULT FALSE,
    started_at BIGINT  NOT NULL,
    CONSTRAINT artifact_download_pk PRIMARY KEY (org, id),
    CONSTRAINT artifact_download_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX artifact_download_by_who ON artifact_download (org, who, name, version, started_at);

-- Comma-separated patterns of the events that a webhook gets beside alerts.
ALTER TABLE webhook ADD COLUMN events TEXT NOT NULL DEFAULT '';
