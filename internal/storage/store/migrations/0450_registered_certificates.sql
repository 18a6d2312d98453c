-- Certificates that let a device in without their CA. fingerprint is the SHA-256 of the DER, in hexadecimal.
-- Several organisations may register the same one. Times are microseconds.
--
-- A revoked fingerprint is a row of outside_revocation with an empty serial and the fingerprint as key_hash.

-- +goose Up

-- serial, key_hash and ends_at are empty or 0 until the certificate itself has been seen.
CREATE TABLE registered_certificate (
    org         TEXT   NOT NULL,
    fingerprint TEXT   NOT NULL,
    type        TEXT   NOT NULL,
    device      TEXT   NOT NULL,
    serial      TEXT   NOT NULL,
    key_hash    TEXT   NOT NULL,
    ends_at     BIGINT NOT NULL,
    created_at  BIGINT NOT NULL,
    CONSTRAINT registered_certificate_pk PRIMARY KEY (org, fingerprint),
    CONSTRAINT registered_certificate_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);
CREATE INDEX registered_certificate_by_device ON registered_certificate (org, type, device, fingerprint);
CREATE INDEX registered_certificate_by_fingerprint ON registered_certificate (fingerprint);
