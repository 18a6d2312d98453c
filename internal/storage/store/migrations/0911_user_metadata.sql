-- The metadata that devices inherit from the MQTT user that registers them, as a JSON object or empty. It is sealed.

-- +goose Up
ALTER TABLE mqtt_user ADD COLUMN metadata TEXT NOT NULL DEFAULT '';
