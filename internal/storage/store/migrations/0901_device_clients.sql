-- +goose Up

-- The client that has last published for a device on the topics of its mapping. The kind 0 stands for the device's maker.
ALTER TABLE device ADD COLUMN via_kind BIGINT NOT NULL DEFAULT 0;
ALTER TABLE device ADD COLUMN via TEXT NOT NULL DEFAULT '';

-- Says that neither a mapping nor a gateway registers the deleted device again.
ALTER TABLE device_tombstone ADD COLUMN kept_out BOOLEAN NOT NULL DEFAULT FALSE;
