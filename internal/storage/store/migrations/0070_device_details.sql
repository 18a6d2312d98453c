-- What is said about devices and their types, and who made a device known. Nothing
-- that anybody may do follows from it.

-- +goose Up

-- info, metadata and extensions are JSON objects; empty is {}.
ALTER TABLE device_type ADD COLUMN info TEXT NOT NULL DEFAULT '';
ALTER TABLE device_type ADD COLUMN metadata TEXT NOT NULL DEFAULT '';
ALTER TABLE device_type ADD COLUMN updated_at BIGINT NOT NULL DEFAULT 0;

ALTER TABLE device ADD COLUMN info TEXT NOT NULL DEFAULT '';
ALTER TABLE device ADD COLUMN metadata TEXT NOT NULL DEFAULT '';
ALTER TABLE device ADD COLUMN extensions TEXT NOT NULL DEFAULT '';
ALTER TABLE device ADD COLUMN alert BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE device ADD COLUMN alert_at BIGINT NOT NULL DEFAULT 0;
ALTER TABLE device ADD COLUMN updated_at BIGINT NOT NULL DEFAULT 0;
ALTER TABLE device ADD COLUMN maker_kind BIGINT NOT NULL DEFAULT 0;
ALTER TABLE device ADD COLUMN maker TEXT NOT NULL DEFAULT '';
