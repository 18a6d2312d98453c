-- Applications that people sign in to, and access tokens of our own.

-- +goose Up

-- redirects and permissions are separated by spaces.
CREATE TABLE sign_in_app (
    org         TEXT    NOT NULL,
    id          TEXT    NOT NULL,
    name        TEXT    NOT NULL,
    redirects   TEXT    NOT NULL,
    permissions TEXT    NOT NULL,
    disabled    BOOLEAN NOT NULL,
    created_at  BIGINT  NOT NULL,
    CONSTRAINT sign_in_app_pk PRIMARY KEY (org, id),
    CONSTRAINT sign_in_app_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- What a session of such an application is for. It is within its organisation, and
-- its token_hash is that of the part of its refresh tokens that stays. turn is the
-- hash of the part that is new with each.
ALTER TABLE person_session ADD COLUMN app TEXT NOT NULL DEFAULT '';
ALTER TABLE person_session ADD COLUMN scope TEXT NOT NULL DEFAULT '';
ALTER TABLE person_session ADD COLUMN turn BYTEA;

-- Access tokens of API keys that were revoked before their end.
CREATE TABLE revoked_token (
    org   TEXT   NOT NULL,
    id    TEXT   NOT NULL,
    until BIGINT NOT NULL,
    CONSTRAINT revoked_token_pk PRIMARY KEY (org, id),
    CONSTRAINT revoked_token_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
