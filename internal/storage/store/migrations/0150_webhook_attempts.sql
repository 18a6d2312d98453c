-- What became of each attempt to send something to a webhook.

-- +goose Up

-- severity is the least of the alerts that are sent: "low", "medium" or "high".
ALTER TABLE webhook ADD COLUMN severity TEXT NOT NULL DEFAULT 'low';

-- number counts the attempts of a delivery, from 1. took is in microseconds. status is what
-- the receiver answered with; 0: there was no answer. error is empty if it took it.
CREATE TABLE webhook_attempt (
    org      TEXT   NOT NULL,
    delivery TEXT   NOT NULL,
    number   BIGINT NOT NULL,
    made_at  BIGINT NOT NULL,
    took     BIGINT NOT NULL,
    status   BIGINT NOT NULL,
    error    TEXT   NOT NULL,
    CONSTRAINT webhook_attempt_pk PRIMARY KEY (org, delivery, number),
    CONSTRAINT webhook_attempt_delivery_fk FOREIGN KEY (org, delivery) REFERENCES alert_delivery (org, id) ON DELETE CASCADE
);
