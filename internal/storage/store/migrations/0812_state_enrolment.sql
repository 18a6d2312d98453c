-- +goose Up

-- The enrolment that the device had when the row was written, or ''. After another one, the reports in the row may be of other hardware.
ALTER TABLE state_document ADD COLUMN enrolment TEXT NOT NULL DEFAULT '';
ALTER TABLE state_shadow ADD COLUMN enrolment TEXT NOT NULL DEFAULT '';

-- Earlier releases did not record that, and an upgrade must not make a whole fleet lag.
UPDATE state_document SET enrolment = (SELECT c.line FROM device_certificate c
        WHERE c.org = state_document.org AND c.type = state_document.type AND c.device = state_document.device AND c.line <> '' AND c.used_at <> 0
        ORDER BY c.used_at DESC, c.serial LIMIT 1)
    WHERE (org, type, device) IN (SELECT org, type, device FROM device_certificate WHERE line <> '' AND used_at <> 0);
UPDATE state_shadow SET enrolment = (SELECT c.line FROM device_certificate c
        WHERE c.org = state_shadow.org AND c.type = state_shadow.type AND c.device = state_shadow.device AND c.line <> '' AND c.used_at <> 0
        ORDER BY c.used_at DESC, c.serial LIMIT 1)
    WHERE (org, type, device) IN (SELECT org, type, device FROM device_certificate WHERE line <> '' AND used_at <> 0);
