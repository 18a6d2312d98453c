-- Where backups go, and what became of them. Times are microseconds.

-- +goose Up

-- state is JSON, sealed because it holds the credentials of the places.
CREATE TABLE backup_setting (
    id    BIGINT NOT NULL,
    state BYTEA  NOT NULL,
    CONSTRAINT backup_setting_pk PRIMARY KEY (id),
    CONSTRAINT backup_setting_single CHECK (id = 1)
);

-- The last restore of an organisation. What happened between the two times is missing.
CREATE TABLE restore_gap (
    org         TEXT   NOT NULL,
    backup_at   BIGINT NOT NULL,
    restored_at BIGINT NOT NULL,
    CONSTRAINT restore_gap_pk PRIMARY KEY (org),
    CONSTRAINT restore_gap_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
