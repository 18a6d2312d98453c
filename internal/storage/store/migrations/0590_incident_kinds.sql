-- +goose Up
ALTER TABLE incident ADD COLUMN kind TEXT NOT NULL DEFAULT 'credential';
ALTER TABLE incident ADD COLUMN severity TEXT NOT NULL DEFAULT 'high';

-- What the operator tells all organisations.
CREATE TABLE server_notice (
    id         TEXT NOT NULL,
    words      TEXT NOT NULL,
    created_at BIGINT NOT NULL,
    until_at   BIGINT NOT NULL,
    mailed     BIGINT NOT NULL,
    unmailed   BIGINT NOT NULL,
    CONSTRAINT server_notice_pk PRIMARY KEY (id)
);
