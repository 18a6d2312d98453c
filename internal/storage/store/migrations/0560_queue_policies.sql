-- +goose Up
-- Whether client.queue_full is drop_oldest where nobody has set it. Organisations that exist keep refuse.
ALTER TABLE org ADD COLUMN drops_by_default BOOLEAN NOT NULL DEFAULT FALSE;

-- The client.queue_full of one API key or MQTT user, as package quota numbers it; 0: it has none of its own.
ALTER TABLE application ADD COLUMN queue_full BIGINT NOT NULL DEFAULT 0;
ALTER TABLE mqtt_user ADD COLUMN queue_full BIGINT NOT NULL DEFAULT 0;
