package desired

// A device that is enrolled again may be new hardware, which has none of the values that the old one has reported. Or it is the
// same hardware, with a new key. So its reports are kept, but confirm nothing until it has repeated them. A renewed certificate
// belongs to the same enrolment. A new token or a registered certificate is no evidence, because both are also replaced by routine.
//
// Each row names the enrolment under which it was written. A reader compares that with the present one, so the doubt
// begins before the new hardware's first message, and the row's next write stores it.

// followEnrolment makes all reported values unconfirmed if the device has another enrolment than its row.
// present is empty if the device uses no enrolled certificate.
func (r *record) followEnrolment(present string) {
	if present == "" || present == r.enrolment {
		return
	}
	r.enrolment = present
	if len(r.Reported) == 0 {
		return
	}
	// The deliveries are forgotten, because they were to the old hardware.
	r.Sent = r.Sent.withoutValues().afterSending(r.Reported, nil)
	r.newEnrolment = true
}
