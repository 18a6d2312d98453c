-- +goose Up
-- The mail server that an administrator has set up: JSON, sealed with the installation's key.
CREATE TABLE mail_server (
    id       BIGINT NOT NULL,
    settings BYTEA  NOT NULL,
    CONSTRAINT mail_server_pk PRIMARY KEY (id),
    CONSTRAINT mail_server_single CHECK (id = 1)
);

-- When the all-clear for an alert's condition is due, or was. 0: the condition has never ended.
ALTER TABLE alert ADD COLUMN all_clear_at BIGINT NOT NULL DEFAULT 0;
CREATE INDEX alert_unresolved ON alert (rule) WHERE state <> 'resolved';
CREATE INDEX alert_delivery_alert ON alert_delivery (org, alert);

-- The receivers of existing webhooks may count on every alert.resolved having an alarm.
ALTER TABLE webhook ADD COLUMN alarms_only BOOLEAN NOT NULL DEFAULT TRUE;
