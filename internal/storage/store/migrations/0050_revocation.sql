-- Revocation lists: what is told to those who verify certificates elsewhere.

-- +goose Up

-- The newest lists of each authority, DER. base is the complete list that delta
-- is to be put upon.
CREATE TABLE ca_crl (
    issuer      TEXT   NOT NULL,
    number      BIGINT NOT NULL,
    complete    BYTEA  NOT NULL,
    delta       BYTEA  NOT NULL,
    base        BYTEA  NOT NULL,
    CONSTRAINT ca_crl_pk PRIMARY KEY (issuer)
);
CREATE INDEX ca_certificate_revoked ON ca_certificate (issuer, serial) WHERE revoked_at IS NOT NULL;
