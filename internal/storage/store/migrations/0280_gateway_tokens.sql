-- A download token can be a hawkBit gateway token, which acts for devices.

-- +goose Up

-- An empty device_group or device_type does not narrow the devices.
ALTER TABLE artifact_token ADD COLUMN gateway BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE artifact_token ADD COLUMN device_group TEXT NOT NULL DEFAULT '';
ALTER TABLE artifact_token ADD COLUMN device_type TEXT NOT NULL DEFAULT '';
