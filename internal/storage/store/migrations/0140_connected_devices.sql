-- The devices that are connected, and those that are not any more, by type and id.

-- +goose Up

CREATE INDEX client_state_by_device ON client_state (org, connected, type, device) WHERE device <> '';
