-- +goose Up
-- What keepmq apply has taken from a configuration file.
CREATE TABLE configured_item (
    org           TEXT    NOT NULL,
    section       TEXT    NOT NULL,
    name          TEXT    NOT NULL,
    configuration TEXT    NOT NULL,
    file          TEXT    NOT NULL,
    created       BOOLEAN NOT NULL DEFAULT FALSE,
    instance      TEXT    NOT NULL,
    equivalent    TEXT    NOT NULL,
    CONSTRAINT configured_item_pk PRIMARY KEY (org, section, name),
    CONSTRAINT configured_item_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
