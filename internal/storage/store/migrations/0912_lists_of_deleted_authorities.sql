-- The uploaded revocation list of a deleted authority. It holds again if an authority with the same subject and key is added.

-- +goose Up
CREATE TABLE client_authority_past (
    org          TEXT NOT NULL,
    subject      TEXT NOT NULL,
    key_hash     TEXT NOT NULL,
    revoked      TEXT NOT NULL,
    list_version TEXT NOT NULL,
    CONSTRAINT client_authority_past_pk PRIMARY KEY (org, subject, key_hash),
    CONSTRAINT client_authority_past_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
