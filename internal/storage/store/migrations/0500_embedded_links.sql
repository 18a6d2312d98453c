-- +goose Up
-- The origins of the sites that may show a link in a frame, with spaces between them.
ALTER TABLE dashboard_link ADD COLUMN embed TEXT NOT NULL DEFAULT '';
