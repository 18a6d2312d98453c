-- Tokens with which many devices enrol themselves, and who did.

-- +goose Up

-- types are the device types that may, with spaces between them. names is a
-- pattern of device ids. ended_at 0: nobody has ended it.
CREATE TABLE enrolment_batch (
    org         TEXT   NOT NULL,
    id          TEXT   NOT NULL,
    description TEXT   NOT NULL,
    types       TEXT   NOT NULL,
    names       TEXT   NOT NULL,
    most        BIGINT NOT NULL,
    used        BIGINT NOT NULL DEFAULT 0,
    token_hash  BYTEA  NOT NULL,
    maker_kind  BIGINT NOT NULL,
    maker       TEXT   NOT NULL,
    created_at  BIGINT NOT NULL,
    expires_at  BIGINT NOT NULL,
    ended_at    BIGINT NOT NULL DEFAULT 0,
    CONSTRAINT enrolment_batch_pk PRIMARY KEY (org, id),
    CONSTRAINT enrolment_batch_token_uq UNIQUE (token_hash),
    CONSTRAINT enrolment_batch_most_ck CHECK (used <= most),
    CONSTRAINT enrolment_batch_org_fk FOREIGN KEY (org) REFERENCES org (id) ON DELETE CASCADE
);

-- A row outlives its device: whoever was deleted does not come back by itself.
CREATE TABLE enrolment_batch_device (
    org      TEXT   NOT NULL,
    batch    TEXT   NOT NULL,
    type     TEXT   NOT NULL,
    device   TEXT   NOT NULL,
    uid      TEXT   NOT NULL,
    key_hash BYTEA  NOT NULL,
    used_at  BIGINT NOT NULL,
    address  TEXT   NOT NULL,
    CONSTRAINT enrolment_batch_device_pk PRIMARY KEY (org, batch, type, device),
    CONSTRAINT enrolment_batch_device_batch_fk FOREIGN KEY (org, batch) REFERENCES enrolment_batch (org, id) ON DELETE CASCADE
);
