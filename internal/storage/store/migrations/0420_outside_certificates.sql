-- Client certificates that KeepMQ did not issue. Each is known by its serial number and the SHA-256 of its
-- public key, in hexadecimal. Times are microseconds.

-- +goose Up

-- Those that clients have signed in with. The holder is a device, an MQTT user, or nobody if the
-- certificate only stands beside a password. authority is the key identifier of the CA.
CREATE TABLE outside_certificate (
    org       TEXT   NOT NULL,
    serial    TEXT   NOT NULL,
    key_hash  TEXT   NOT NULL,
    authority TEXT   NOT NULL,
    type      TEXT,
    device    TEXT,
    username  TEXT,
    seen_at   BIGINT NOT NULL,
    ends_at   BIGINT NOT NULL,
    CONSTRAINT outside_certificate_pk PRIMARY KEY (org, serial, key_hash),
    CONSTRAINT outside_certificate_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE,
    CONSTRAINT outside_certificate_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE,
    CONSTRAINT outside_certificate_user_fk FOREIGN KEY (org, username) REFERENCES mqtt_user (org, name) ON DELETE CASCADE
);
CREATE INDEX outside_certificate_by_device ON outside_certificate (org, type, device);
CREATE INDEX outside_certificate_by_user ON outside_certificate (org, username);
CREATE INDEX outside_certificate_by_end ON outside_certificate (org, ends_at);

-- Those that are revoked. A row names neither holder nor CA, and outlives both.
CREATE TABLE outside_revocation (
    org        TEXT   NOT NULL,
    serial     TEXT   NOT NULL,
    key_hash   TEXT   NOT NULL,
    reason     TEXT   NOT NULL,
    revoked_at BIGINT NOT NULL,
    CONSTRAINT outside_revocation_pk PRIMARY KEY (org, serial, key_hash),
    CONSTRAINT outside_revocation_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
