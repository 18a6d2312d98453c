-- A channel keeps its unit when its device names another, and the numbers are converted on arrival.

-- +goose Up
-- sent is a unit that the device itself has named, or empty. If lasting, it also applies to later numbers without a unit.
ALTER TABLE channel_unit ADD COLUMN sent TEXT NOT NULL DEFAULT '';
ALTER TABLE channel_unit ADD COLUMN lasting BOOLEAN NOT NULL DEFAULT FALSE;
