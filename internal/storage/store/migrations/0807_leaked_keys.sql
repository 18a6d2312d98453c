-- +goose Up

-- The keys that an organisation has declared leaked, and that get no certificate there. key_hash is the SHA-256 of the
-- public key, in hexadecimal. A row outlives its device, which it knows only by the uid; that is '' if no device is known.
CREATE TABLE leaked_key (
    org        TEXT NOT NULL,
    key_hash   TEXT NOT NULL,
    serial     TEXT NOT NULL,
    device_uid TEXT NOT NULL,
    CONSTRAINT leaked_key_pk PRIMARY KEY (org, key_hash, serial),
    CONSTRAINT leaked_key_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
