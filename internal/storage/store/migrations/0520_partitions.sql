-- +goose Up
-- The partitions that an organisation should have. The message store has those in effect.
ALTER TABLE org ADD COLUMN partitions BIGINT NOT NULL DEFAULT 1;
ALTER TABLE org ADD COLUMN partition_pattern TEXT NOT NULL DEFAULT '';
