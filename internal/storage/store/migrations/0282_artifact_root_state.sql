-- What is known about an organisation's TUF root besides its metadata.

-- +goose Up

-- changed_at is when a root was last added or deleted, in microseconds. device_root is the
-- highest version beyond the server's that a device has trusted since then. warnings counts
-- the alerts about the current root's expiry.
CREATE TABLE artifact_root_state (
    org         TEXT   NOT NULL,
    changed_at  BIGINT NOT NULL DEFAULT 0,
    device_root BIGINT NOT NULL DEFAULT 0,
    warnings    BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT artifact_root_state_pk PRIMARY KEY (org),
    CONSTRAINT artifact_root_state_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
