-- withheld names the permissions that whoever chose a destination of alerts did not have.
-- The details that they protect are not sent there.

-- +goose Up

ALTER TABLE webhook ADD COLUMN withheld TEXT NOT NULL DEFAULT '';
ALTER TABLE alert_setting ADD COLUMN withheld TEXT NOT NULL DEFAULT '';
