-- Earlier releases stored Watson's limits, and 1,000 as the number of devices that a type registers, as if somebody had chosen them.
-- check_defaults asks package convert to clear those that the audit log, which is encrypted, does not show as chosen.

-- +goose Up
ALTER TABLE org ADD COLUMN check_defaults BOOLEAN NOT NULL DEFAULT FALSE;
UPDATE org SET check_defaults = TRUE;
