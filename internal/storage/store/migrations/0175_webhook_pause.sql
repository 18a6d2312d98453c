-- A receiver that is overloaded, or answers with Retry-After, gets nothing before paused_until.

-- +goose Up

ALTER TABLE webhook ADD COLUMN paused_until BIGINT NOT NULL DEFAULT 0;
