-- The authorities of organisations: each signs the clients of its own, and
-- nothing else. Keys are sealed with the organisation's data key.

-- +goose Up

-- key_id is the subject key identifier in hexadecimal digits: certificates name
-- their authority by it.
CREATE TABLE ca_org_authority (
    serial      TEXT   NOT NULL,
    org         TEXT   NOT NULL,
    key_id      TEXT   NOT NULL,
    certificate BYTEA  NOT NULL,
    sealed_key  BYTEA  NOT NULL,
    not_after   BIGINT NOT NULL,
    CONSTRAINT ca_org_authority_pk PRIMARY KEY (serial),
    CONSTRAINT ca_org_authority_key UNIQUE (key_id),
    CONSTRAINT ca_org_authority_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX ca_org_authority_newest ON ca_org_authority (org, not_after);
