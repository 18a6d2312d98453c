-- Links with which an administrator resets somebody's password or second factor.

-- +goose Up

-- A person has at most one. within is the organisation whose administrator issued it; empty: the server's did.
CREATE TABLE reset_link (
    person        TEXT    NOT NULL,
    id            TEXT    NOT NULL,
    code_hash     BYTEA   NOT NULL,
    issuer        TEXT    NOT NULL,
    within        TEXT    NOT NULL,
    password      BOOLEAN NOT NULL,
    second_factor BOOLEAN NOT NULL,
    created_at    BIGINT  NOT NULL,
    expires_at    BIGINT  NOT NULL,
    CONSTRAINT reset_link_pk PRIMARY KEY (person),
    CONSTRAINT reset_link_code_uq UNIQUE (code_hash),
    CONSTRAINT reset_link_person_fk FOREIGN KEY (person) REFERENCES person (id) ON DELETE CASCADE,
    CONSTRAINT reset_link_issuer_fk FOREIGN KEY (issuer) REFERENCES person (id) ON DELETE CASCADE
);

-- When the password was last set with a link from an organisation's administrator, who may therefore know it.
-- 0: never, or a link from the server's administrator has replaced it since.
ALTER TABLE person ADD COLUMN org_reset_at BIGINT NOT NULL DEFAULT 0;

-- A keyed hash of the address that a person without one has yet to confirm. They sign in with it meanwhile.
ALTER TABLE person ADD COLUMN pending_hash TEXT NOT NULL DEFAULT '';
CREATE INDEX person_pending ON person (pending_hash);
