-- Things, which are made of devices and of other things, and have states as devices do.

-- +goose Up

-- What is said about a type: its interfaces, and how its states follow. It is that of a
-- device type or, with "thing/" before its id, of things; then device_type is NULL.
-- draft and active are JSON objects; '': there is none. It takes the place of twin_type.
CREATE TABLE twin_model (
    org          TEXT   NOT NULL,
    type         TEXT   NOT NULL,
    device_type  TEXT,
    draft        TEXT   NOT NULL DEFAULT '',
    active       TEXT   NOT NULL DEFAULT '',
    activated_at BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT twin_model_pk PRIMARY KEY (org, type),
    CONSTRAINT twin_model_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE,
    CONSTRAINT twin_model_type_fk FOREIGN KEY (org, device_type) REFERENCES device_type (org, id) ON DELETE CASCADE
);
INSERT INTO twin_model (org, type, device_type, draft, active, activated_at)
    SELECT org, type, type, draft, active, activated_at FROM twin_type;

-- The parts of an active configuration, as they were when it was activated. It takes the
-- place of twin_active.
CREATE TABLE twin_part (
    org          TEXT   NOT NULL,
    type         TEXT   NOT NULL,
    kind         TEXT   NOT NULL,
    id           TEXT   NOT NULL,
    name         TEXT   NOT NULL,
    parent       TEXT   NOT NULL DEFAULT '',
    body         TEXT   NOT NULL,
    content      TEXT   NOT NULL DEFAULT '',
    activated_at BIGINT NOT NULL,
    CONSTRAINT twin_part_pk PRIMARY KEY (org, type, kind, id),
    CONSTRAINT twin_part_type_fk FOREIGN KEY (org, type) REFERENCES twin_model (org, type) ON DELETE CASCADE
);
CREATE INDEX twin_part_by_id ON twin_part (org, kind, id, activated_at);
INSERT INTO twin_part (org, type, kind, id, name, parent, body, content, activated_at)
    SELECT org, type, kind, id, name, parent, body, content, activated_at FROM twin_active;
DROP TABLE twin_active;
DROP TABLE twin_type;

-- body is a JSON object. type is that of twin_model.
CREATE TABLE thing (
    org        TEXT   NOT NULL,
    type       TEXT   NOT NULL,
    id         TEXT   NOT NULL,
    body       TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    CONSTRAINT thing_pk PRIMARY KEY (org, type, id),
    CONSTRAINT thing_type_fk FOREIGN KEY (org, type) REFERENCES twin_model (org, type) ON DELETE CASCADE
);

-- What a thing is made of, each part under a name: a device, or another thing.
CREATE TABLE thing_part (
    org         TEXT NOT NULL,
    type        TEXT NOT NULL,
    thing       TEXT NOT NULL,
    name        TEXT NOT NULL,
    device_type TEXT,
    device      TEXT,
    part_type   TEXT,
    part        TEXT,
    CONSTRAINT thing_part_pk PRIMARY KEY (org, type, thing, name),
    CONSTRAINT thing_part_thing_fk FOREIGN KEY (org, type, thing) REFERENCES thing (org, type, id) ON DELETE CASCADE,
    CONSTRAINT thing_part_device_fk FOREIGN KEY (org, device_type, device) REFERENCES device (org, type, id) ON DELETE CASCADE,
    CONSTRAINT thing_part_part_fk FOREIGN KEY (org, part_type, part) REFERENCES thing (org, type, id) ON DELETE CASCADE
);
CREATE INDEX thing_part_by_device ON thing_part (org, device_type, device);
CREATE INDEX thing_part_by_part ON thing_part (org, part_type, part);

-- As twin_state, of things.
CREATE TABLE thing_state (
    org          TEXT   NOT NULL,
    type         TEXT   NOT NULL,
    thing        TEXT   NOT NULL,
    interface    TEXT   NOT NULL,
    state        BYTEA  NOT NULL,
    event_at     BIGINT NOT NULL,
    changed_at   BIGINT NOT NULL,
    activated_at BIGINT NOT NULL,
    CONSTRAINT thing_state_pk PRIMARY KEY (org, type, thing, interface),
    CONSTRAINT thing_state_thing_fk FOREIGN KEY (org, type, thing) REFERENCES thing (org, type, id) ON DELETE CASCADE
);
