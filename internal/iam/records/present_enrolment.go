package records

// PresentEnrolment is SQL for the enrolment of the certificate that the device d has most recently begun to use, or NULL.
const PresentEnrolment = `(SELECT c.line FROM device_certificate c
	WHERE c.org = d.org AND c.type = d.type AND c.device = d.id AND c.line <> '' AND c.used_at <> 0 ORDER BY c.used_at DESC, c.serial LIMIT 1)`
