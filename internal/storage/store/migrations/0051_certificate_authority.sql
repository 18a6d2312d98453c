-- Who issued the certificates that devices have.

-- +goose Up

-- The key identifier of the authority, in hexadecimal digits; empty: not noted.
ALTER TABLE device_certificate ADD COLUMN authority TEXT NOT NULL DEFAULT '';
