-- An organisation's own service that checks passwords, and the clients that depend on it.

-- +goose Up

-- settings is the JSON of a loginservice.Settings, sealed with the organisation's key.
CREATE TABLE login_service (
    org        TEXT    NOT NULL,
    name       TEXT    NOT NULL,
    uid        TEXT    NOT NULL,
    version    BIGINT  NOT NULL,
    disabled   BOOLEAN NOT NULL,
    settings   BYTEA   NOT NULL,
    adopted    BIGINT  NOT NULL DEFAULT 0,
    created_at BIGINT  NOT NULL,
    changed_at BIGINT  NOT NULL,
    CONSTRAINT login_service_pk PRIMARY KEY (org),
    CONSTRAINT login_service_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

CREATE TABLE login_client (
    org      TEXT   NOT NULL,
    name     TEXT   NOT NULL,
    login_at BIGINT NOT NULL,
    note     TEXT   NOT NULL,
    CONSTRAINT login_client_pk PRIMARY KEY (org, name),
    CONSTRAINT login_client_service_fk FOREIGN KEY (org) REFERENCES login_service (org) ON DELETE CASCADE
);

-- A mapping has registered the device, so nobody was told its first token.
ALTER TABLE device ADD COLUMN sighted BOOLEAN NOT NULL DEFAULT FALSE;
