-- A large organisation is restored in many transactions, and is disabled until the last.

-- +goose Up

-- restoring is empty, or the state that the organisation returns to: 'enabled' or 'disabled'.
ALTER TABLE org ADD COLUMN restoring TEXT NOT NULL DEFAULT '';
