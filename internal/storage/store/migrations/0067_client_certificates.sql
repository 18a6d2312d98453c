-- Which devices came with a certificate of an authority that their organisation has
-- brought.

-- +goose Up

-- ends_at is the end of the latest of them.
CREATE TABLE client_certificate (
    org       TEXT   NOT NULL,
    type      TEXT   NOT NULL,
    device    TEXT   NOT NULL,
    authority TEXT   NOT NULL,
    ends_at   BIGINT NOT NULL,
    CONSTRAINT client_certificate_pk PRIMARY KEY (org, type, device),
    CONSTRAINT client_certificate_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE,
    CONSTRAINT client_certificate_authority_fk FOREIGN KEY (org, authority) REFERENCES client_authority (org, id) ON DELETE CASCADE
);
CREATE INDEX client_certificate_by_authority ON client_certificate (org, authority);
