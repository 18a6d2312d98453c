-- E-mail to people, and the codes in it.

-- +goose Up

-- A letter is an e-mail to one person. org is whose it is; NULL: it is about the
-- person's own account. body is sealed, and gone when the letter has ended. state is
-- "waiting", "delivered" or "failed". After until_at nobody has a use for it.
CREATE TABLE letter (
    id         TEXT   NOT NULL,
    org        TEXT,
    person     TEXT   NOT NULL,
    kind       TEXT   NOT NULL,
    address    TEXT   NOT NULL,
    body       BYTEA  NOT NULL,
    state      TEXT   NOT NULL,
    attempts   BIGINT NOT NULL,
    next_at    BIGINT NOT NULL,
    until_at   BIGINT NOT NULL,
    last_error TEXT   NOT NULL DEFAULT '',
    created_at BIGINT NOT NULL,
    ended_at   BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT letter_pk PRIMARY KEY (id),
    CONSTRAINT letter_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);
CREATE INDEX letter_due ON letter (state, next_at);
CREATE INDEX letter_by_person ON letter (person, id);

-- confirmed: the person has typed a code that was sent to the address.
ALTER TABLE person ADD COLUMN confirmed BOOLEAN NOT NULL DEFAULT FALSE;

-- A code that was sent to address. It is good once, and for one purpose. If it is to
-- say "it was not me", factor is the second factor that goes with it, and restores
-- says that address becomes the person's again.
CREATE TABLE mailed_code (
    hash       BYTEA  NOT NULL,
    person     TEXT   NOT NULL,
    purpose    TEXT   NOT NULL,
    address    TEXT   NOT NULL,
    factor     TEXT   NOT NULL DEFAULT '',
    restores   BOOLEAN NOT NULL DEFAULT FALSE,
    created_at BIGINT NOT NULL,
    expires_at BIGINT NOT NULL,
    CONSTRAINT mailed_code_pk PRIMARY KEY (hash),
    CONSTRAINT mailed_code_person_fk FOREIGN KEY (person) REFERENCES person (id) ON DELETE CASCADE
);
CREATE INDEX mailed_code_by_person ON mailed_code (person, purpose);

-- Somebody says that they forgot the password of an address. Whether it is
-- anybody's is looked up later, so that the answer does not depend on it.
CREATE TABLE password_ask (
    id         TEXT   NOT NULL,
    email      TEXT   NOT NULL,
    address    TEXT   NOT NULL,
    created_at BIGINT NOT NULL,
    CONSTRAINT password_ask_pk PRIMARY KEY (id)
);

-- The letter with which an invitation went out; empty: it was handed over.
ALTER TABLE invitation ADD COLUMN letter TEXT NOT NULL DEFAULT '';
