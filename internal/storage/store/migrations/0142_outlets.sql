-- What brings messages to addresses elsewhere: actions, connectors, and services that
-- connectors use.

-- +goose Up

-- kind is a word, body a JSON object. secrets is sealed with the organisation's key.
-- parent is the id of the service that a connector uses, or ''.
CREATE TABLE outlet (
    org        TEXT    NOT NULL,
    id         TEXT    NOT NULL,
    kind       TEXT    NOT NULL,
    parent     TEXT    NOT NULL,
    enabled    BOOLEAN NOT NULL,
    body       TEXT    NOT NULL,
    secrets    BYTEA   NOT NULL,
    updated_at BIGINT  NOT NULL,
    CONSTRAINT outlet_pk PRIMARY KEY (org, id),
    CONSTRAINT outlet_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
