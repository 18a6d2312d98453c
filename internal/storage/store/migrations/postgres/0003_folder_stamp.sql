-- +goose Up
-- The newest state of a single server's data folder that the database has seen.
ALTER TABLE store_holder ADD COLUMN folder_stamp BIGINT NOT NULL DEFAULT 0;
