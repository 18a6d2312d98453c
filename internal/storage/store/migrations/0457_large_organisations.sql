-- What it takes to count and to delete an organisation of any size.

-- +goose Up

CREATE INDEX device_registrars ON device (org, type, id) WHERE registers;

-- deleting says that its devices are being deleted in batches, and then it is.
ALTER TABLE org ADD COLUMN deleting BOOLEAN NOT NULL DEFAULT FALSE;
