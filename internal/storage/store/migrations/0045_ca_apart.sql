-- The certificate authority as a process of its own, and the rest that speaks to
-- it. Keys of the two are Ed25519.

-- +goose Up

-- Who we are to the other side.
CREATE TABLE ca_identity (
    id         BIGINT NOT NULL,
    sealed_key BYTEA  NOT NULL,
    CONSTRAINT ca_identity_pk PRIMARY KEY (id),
    CONSTRAINT ca_identity_single CHECK (id = 1)
);

-- In the authority: who may ask it, and the codes that let somebody in.
CREATE TABLE ca_peer (
    key       BYTEA  NOT NULL,
    paired_at BIGINT NOT NULL,
    CONSTRAINT ca_peer_pk PRIMARY KEY (key)
);
CREATE TABLE ca_invitation (
    hash    BYTEA  NOT NULL,
    ends_at BIGINT NOT NULL,
    CONSTRAINT ca_invitation_pk PRIMARY KEY (hash)
);

-- In the authority: what was answered, for who did not get the answer and asks
-- again.
CREATE TABLE ca_answer (
    request     TEXT   NOT NULL,
    asked       BYTEA  NOT NULL,
    certificate BYTEA  NOT NULL,
    answered_at BIGINT NOT NULL,
    CONSTRAINT ca_answer_pk PRIMARY KEY (request)
);
CREATE INDEX ca_answer_age ON ca_answer (answered_at);

-- In the rest: where the authority is, and how far its ledger and its audit
-- record are copied. checked_at is when the copy was last known to be whole.
CREATE TABLE ca_link (
    id         BIGINT NOT NULL,
    address    TEXT   NOT NULL,
    peer       BYTEA  NOT NULL,
    mark       TEXT   NOT NULL,
    changes    BIGINT NOT NULL,
    events     BIGINT NOT NULL,
    checked_at BIGINT NOT NULL,
    CONSTRAINT ca_link_pk PRIMARY KEY (id),
    CONSTRAINT ca_link_single CHECK (id = 1)
);

-- In the rest: certificates that were revoked here and that the authority does
-- not know of yet.
CREATE TABLE ca_untold (
    serial TEXT   NOT NULL,
    reason BIGINT NOT NULL,
    CONSTRAINT ca_untold_pk PRIMARY KEY (serial)
);

-- In the rest: organisations that were deleted here, and that the authority has
-- forgotten too.
CREATE TABLE ca_forgotten (
    id TEXT NOT NULL,
    CONSTRAINT ca_forgotten_pk PRIMARY KEY (id)
);
