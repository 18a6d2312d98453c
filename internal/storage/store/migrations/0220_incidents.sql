-- Past rights, what clients did, and incidents. Times are microseconds.
-- Where org is '', a row belongs to the installation, so those tables have no foreign key.

-- +goose Up

-- One input of access decisions, and when it held; see registry/ledger. ended_at is 0 while it holds.
CREATE TABLE rights_fact (
    org      TEXT   NOT NULL,
    kind     TEXT   NOT NULL,
    name     TEXT   NOT NULL,
    parent   TEXT   NOT NULL,
    began_at BIGINT NOT NULL,
    ended_at BIGINT NOT NULL DEFAULT 0,
    value    TEXT   NOT NULL,
    CONSTRAINT rights_fact_pk PRIMARY KEY (org, kind, name, parent, began_at)
);
CREATE INDEX rights_fact_by_parent ON rights_fact (org, kind, parent) WHERE parent <> '';
CREATE INDEX rights_fact_by_end ON rights_fact (ended_at) WHERE ended_at <> 0;

-- A compressed, sealed run of events; see package activity.
CREATE TABLE activity_segment (
    org      TEXT   NOT NULL,
    began_at BIGINT NOT NULL,
    ended_at BIGINT NOT NULL,
    run      BIGINT NOT NULL, -- when the server that wrote it started
    size     BIGINT NOT NULL,
    events   BYTEA  NOT NULL,
    CONSTRAINT activity_segment_pk PRIMARY KEY (org, began_at),
    CONSTRAINT activity_segment_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- The hash of a token that an incident revoked, so that the step can be undone.
CREATE TABLE withdrawn_token (
    org         TEXT   NOT NULL,
    incident    TEXT   NOT NULL,
    uid         TEXT   NOT NULL,
    token_hash  BYTEA  NOT NULL,
    scram       BYTEA,
    imported    BYTEA,
    token_until BIGINT NOT NULL,
    CONSTRAINT withdrawn_token_pk PRIMARY KEY (org, incident, uid),
    CONSTRAINT withdrawn_token_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

CREATE TABLE incident (
    org        TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    title      TEXT   NOT NULL,
    credential TEXT   NOT NULL,
    leader     TEXT   NOT NULL,
    since_at   BIGINT NOT NULL,
    opened_at  BIGINT NOT NULL,
    updated_at BIGINT NOT NULL, -- of the last update that was sent
    remind_at  BIGINT NOT NULL,
    closed_at  BIGINT NOT NULL DEFAULT 0,
    findings   BYTEA,           -- the reach as it was at closing, sealed
    CONSTRAINT incident_pk PRIMARY KEY (org, id)
);
CREATE INDEX incident_open ON incident (remind_at) WHERE closed_at = 0;

-- What people did and wrote during an incident. step is the JSON of an incident.Step, or ''.
CREATE TABLE incident_entry (
    org      TEXT   NOT NULL,
    incident TEXT   NOT NULL,
    number   BIGINT NOT NULL,
    at       BIGINT NOT NULL,
    kind     TEXT   NOT NULL,
    author   TEXT   NOT NULL,
    words    TEXT   NOT NULL,
    step     TEXT   NOT NULL,
    CONSTRAINT incident_entry_pk PRIMARY KEY (org, incident, number),
    CONSTRAINT incident_entry_fk FOREIGN KEY (org, incident) REFERENCES incident (org, id) ON DELETE CASCADE
);
