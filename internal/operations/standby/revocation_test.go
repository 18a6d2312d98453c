package standby

import (
	"strings"
	"testing"
)

func TestMayRevoke(t *testing.T) {
	for want, actions := range map[bool]string{
		true: `user.delete device.erase device.rotate lock.create member.update user.rules password.set signout org.disable
			artifact.quarantine certificate.revoke encryption.rotate cluster.remove audit.redact device.log.clear unheard.of`,
		false: `device.create signin signin.refused refuse.credential artifact.push command.send alarm.raise cluster.place
			device.register org.failover cluster.former.export certificate.issue enrolment.use state.set`,
	} {
		for action := range strings.FieldsSeq(actions) {
			if mayRevoke(action) != want {
				t.Errorf("mayRevoke(%q) = %v", action, !want)
			}
		}
	}
}
