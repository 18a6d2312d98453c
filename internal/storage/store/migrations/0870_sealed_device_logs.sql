-- The data of a device's log entry, in base64 and sealed. The column data has only what an earlier release
-- stored there, until that is converted.

-- +goose Up

ALTER TABLE device_log ADD COLUMN sealed_data TEXT NOT NULL DEFAULT '';
