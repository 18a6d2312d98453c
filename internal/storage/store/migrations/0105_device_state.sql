-- What devices say, made into the state that applications read: how, and the state.

-- +goose Up

-- Parts of configurations that are worked on. kind is a word, body a JSON object, and
-- content that of a schema.
CREATE TABLE twin_draft (
    org     TEXT NOT NULL,
    kind    TEXT NOT NULL,
    id      TEXT NOT NULL,
    name    TEXT NOT NULL,
    parent  TEXT NOT NULL DEFAULT '',
    body    TEXT NOT NULL,
    content TEXT NOT NULL DEFAULT '',
    CONSTRAINT twin_draft_pk PRIMARY KEY (org, kind, id),
    CONSTRAINT twin_draft_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- The interfaces of a device type: draft and active are JSON objects; '': there is none.
CREATE TABLE twin_type (
    org          TEXT   NOT NULL,
    type         TEXT   NOT NULL,
    draft        TEXT   NOT NULL DEFAULT '',
    active       TEXT   NOT NULL DEFAULT '',
    activated_at BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT twin_type_pk PRIMARY KEY (org, type),
    CONSTRAINT twin_type_type_fk FOREIGN KEY (org, type) REFERENCES device_type (org, id) ON DELETE CASCADE
);

-- The parts of a device type's active configuration, as they were when it was activated.
CREATE TABLE twin_active (
    org          TEXT   NOT NULL,
    type         TEXT   NOT NULL,
    kind         TEXT   NOT NULL,
    id           TEXT   NOT NULL,
    name         TEXT   NOT NULL,
    parent       TEXT   NOT NULL DEFAULT '',
    body         TEXT   NOT NULL,
    content      TEXT   NOT NULL DEFAULT '',
    activated_at BIGINT NOT NULL,
    CONSTRAINT twin_active_pk PRIMARY KEY (org, type, kind, id),
    CONSTRAINT twin_active_type_fk FOREIGN KEY (org, type) REFERENCES twin_type (org, type) ON DELETE CASCADE
);
CREATE INDEX twin_active_by_id ON twin_active (org, kind, id, activated_at);

-- The state of a device, as one interface has it. state is sealed with the
-- organisation's key. event_at is when the last event came, changed_at when it was
-- another the last time, activated_at that of the configuration it was made by.
CREATE TABLE twin_state (
    org          TEXT   NOT NULL,
    type         TEXT   NOT NULL,
    device       TEXT   NOT NULL,
    interface    TEXT   NOT NULL,
    state        BYTEA  NOT NULL,
    event_at     BIGINT NOT NULL,
    changed_at   BIGINT NOT NULL,
    activated_at BIGINT NOT NULL,
    CONSTRAINT twin_state_pk PRIMARY KEY (org, type, device, interface),
    CONSTRAINT twin_state_device_fk FOREIGN KEY (org, type, device) REFERENCES device (org, type, id) ON DELETE CASCADE
);

-- How far the queue of events of an organisation is worked off. session is the name of
-- that queue: positions in another one mean nothing.
CREATE TABLE twin_position (
    org      TEXT   NOT NULL,
    session  TEXT   NOT NULL,
    position BIGINT NOT NULL,
    CONSTRAINT twin_position_pk PRIMARY KEY (org),
    CONSTRAINT twin_position_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
