-- What the OCSP responders of authorities that organisations have brought said of
-- single certificates.

-- +goose Up

-- ends_at is how long it holds. cert_ends is the end of the certificate: that it was
-- revoked is remembered until then.
CREATE TABLE client_status (
    org       TEXT    NOT NULL,
    authority TEXT    NOT NULL,
    serial    TEXT    NOT NULL,
    revoked   BOOLEAN NOT NULL,
    ends_at   BIGINT  NOT NULL,
    cert_ends BIGINT  NOT NULL,
    CONSTRAINT client_status_pk PRIMARY KEY (org, authority, serial),
    CONSTRAINT client_status_authority_fk FOREIGN KEY (org, authority) REFERENCES client_authority (org, id) ON DELETE CASCADE
);
CREATE INDEX client_status_age ON client_status (ends_at);
