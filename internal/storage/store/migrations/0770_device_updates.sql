-- Managed devices are told of changes to their attributes, and a log entry's data is read back as it was sent.

-- +goose Up

-- changed and unsent are sets of attributes, as bits: those changed since the device's last manage request, and those to send at update_at.
ALTER TABLE managed_device ADD COLUMN changed BIGINT NOT NULL DEFAULT 0;
ALTER TABLE managed_device ADD COLUMN unsent BIGINT NOT NULL DEFAULT 0;
ALTER TABLE managed_device ADD COLUMN update_at BIGINT NOT NULL DEFAULT 0;
ALTER TABLE managed_device ADD COLUMN update_version BIGINT NOT NULL DEFAULT 0;
-- Digests of the metadata that has been replaced since the device's last manage request.
ALTER TABLE managed_device ADD COLUMN replaced_metadata TEXT NOT NULL DEFAULT '';
-- The device needs a reqId in every message.
ALTER TABLE managed_device ADD COLUMN needs_id BOOLEAN NOT NULL DEFAULT FALSE;
CREATE INDEX managed_device_by_update ON managed_device (update_at) WHERE update_at <> 0;

-- The data was sent as it is, and not in base64.
ALTER TABLE device_log ADD COLUMN plain BOOLEAN NOT NULL DEFAULT FALSE;
