-- How long the certificates of a type's devices are good, in hours; 0: as long as
-- those of others.

-- +goose Up
ALTER TABLE device_type ADD COLUMN certificate_hours BIGINT NOT NULL DEFAULT 0;
