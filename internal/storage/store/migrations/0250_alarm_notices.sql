-- Alarms and their alerts know each other, and webhooks can go to chat services.

-- +goose Up

-- alarm is the ID of the alarm that raised the alert.
ALTER TABLE alert ADD COLUMN alarm TEXT NOT NULL DEFAULT '';
UPDATE alert SET alarm = COALESCE((SELECT MAX(a.id) FROM alarm a
        WHERE a.org = alert.org AND a.cleared_at = 0 AND a.rule || ': ' || a.source = alert.subject), '')
    WHERE rule LIKE 'alarm.%' AND state <> 'resolved';

-- notified says that e-mails and webhooks were queued when it was raised. reason says
-- why it cleared, if no reading cleared it.
ALTER TABLE alarm ADD COLUMN notified BOOLEAN NOT NULL DEFAULT TRUE;
ALTER TABLE alarm ADD COLUMN reason TEXT NOT NULL DEFAULT '';

-- A follow-up says that an alarm has cleared.
ALTER TABLE alert_delivery ADD COLUMN follow_up BOOLEAN NOT NULL DEFAULT FALSE;

-- With a format other than 'standard' the URL is a secret: sealed_url has all of it, and
-- url only the host. Existing receivers may take every request for a new alert, so they
-- get no follow-ups until somebody asks for them.
ALTER TABLE webhook ADD COLUMN format TEXT NOT NULL DEFAULT 'standard';
ALTER TABLE webhook ADD COLUMN sealed_url TEXT NOT NULL DEFAULT '';
ALTER TABLE webhook ADD COLUMN skip_cleared BOOLEAN NOT NULL DEFAULT TRUE;
