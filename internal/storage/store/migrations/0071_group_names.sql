-- What resource groups are called, and words by which they are found.

-- +goose Up

-- tags are words with line breaks between them.
ALTER TABLE resource_group ADD COLUMN name TEXT NOT NULL DEFAULT '';
ALTER TABLE resource_group ADD COLUMN tags TEXT NOT NULL DEFAULT '';
