package standby

import "strings"

// mayRevoke reports whether an audited action may have taken rights away or erased something. It
// lists those that cannot, so that a new action counts as a revocation until somebody decides otherwise.
func mayRevoke(action string) bool {
	noun, verb, _ := strings.Cut(action, ".")
	switch noun {
	case "signin", "refuse", "alert", "mail":
		return false
	case "lock", "factor", "recovery": // creating one of these shuts somebody out, or replaces a secret
		return true
	}
	switch verb {
	case "create", "enable", "push", "send", "broadcast", "raise", "acknowledge", "result", "timeout", "test", "export", "location", "log", "error":
		return false
	}
	switch action {
	case "cluster.init", "cluster.invite", "cluster.join", "cluster.place", "cluster.balance", "cluster.address",
		"cluster.switch", "cluster.resume", "cluster.promote", "cluster.former.export", "cluster.former.discard", "org.failover",
		"device.register", "alarm.clear", "history.import", "certificate.sign", "certificate.issue", "certificate.readmit", "enrolment.use", "state.set":
		return false
	}
	return true
}
