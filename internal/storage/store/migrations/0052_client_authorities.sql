-- Certificate authorities that organisations bring, for devices whose certificates
-- are not ours.

-- +goose Up

-- subject is the SHA-256 of its name, by which a certificate finds it. proved_at 0:
-- nobody has proved yet to hold its key. types is JSON: of which device types it
-- makes devices known, up to most in all.
CREATE TABLE client_authority (
    org         TEXT    NOT NULL,
    id          TEXT    NOT NULL,
    name        TEXT    NOT NULL,
    certificate BYTEA   NOT NULL,
    subject     TEXT    NOT NULL,
    key_hash    TEXT    NOT NULL,
    code        TEXT    NOT NULL,
    proved_at   BIGINT  NOT NULL DEFAULT 0,
    active      BOOLEAN NOT NULL,
    unchecked   BOOLEAN NOT NULL,
    types       TEXT    NOT NULL,
    most        BIGINT  NOT NULL,
    made        BIGINT  NOT NULL DEFAULT 0,
    created_at  BIGINT  NOT NULL,
    CONSTRAINT client_authority_pk PRIMARY KEY (org, id),
    CONSTRAINT client_authority_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX client_authority_subject ON client_authority (subject);

-- Whose the key of an authority is: it signs for one organisation only.
CREATE TABLE client_authority_key (
    key_hash TEXT NOT NULL,
    org      TEXT NOT NULL,
    CONSTRAINT client_authority_key_pk PRIMARY KEY (key_hash),
    CONSTRAINT client_authority_key_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- Their revocation lists, as they were fetched last. id is a hash of url.
CREATE TABLE client_list (
    org        TEXT   NOT NULL,
    authority  TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    url        TEXT   NOT NULL,
    list       BYTEA  NOT NULL,
    fetched_at BIGINT NOT NULL,
    ends_at    BIGINT NOT NULL,
    CONSTRAINT client_list_pk PRIMARY KEY (org, authority, id),
    CONSTRAINT client_list_authority_fk FOREIGN KEY (org, authority) REFERENCES client_authority (org, id) ON DELETE CASCADE
);
