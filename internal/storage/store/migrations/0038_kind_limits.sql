-- What is set for all devices, gateways or applications of an organisation: JSON, by
-- kind, of what org.limits has. Empty: nothing.

-- +goose Up

ALTER TABLE org ADD COLUMN kind_limits TEXT NOT NULL DEFAULT '';
