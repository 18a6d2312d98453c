-- Answers to requests that their makers may send again.

-- +goose Up

-- id is a keyed hash of who asks and of the key that they chose, and asked one of what
-- they asked. request is the number under which it is, or was, carried out. The answer
-- is sealed, and missing until it is known.
CREATE TABLE kept_answer (
    id       BYTEA  NOT NULL,
    org      TEXT,
    asked    BYTEA  NOT NULL,
    request  TEXT   NOT NULL,
    begun_at BIGINT NOT NULL,
    answer   BYTEA,
    CONSTRAINT kept_answer_pk PRIMARY KEY (id),
    CONSTRAINT kept_answer_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX kept_answer_by_time ON kept_answer (begun_at);
CREATE INDEX kept_answer_by_org ON kept_answer (org);
