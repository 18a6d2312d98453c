package profile

import (
	"slices"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// sysReaders are the permissions that let an API key or a person read $SYS.
var sysReaders = rbac.Of(rbac.MonitorReceive, rbac.LimitRead)

// withSys returns the rules of id, completed for $SYS. Its
// statistics are about all clients, so devices and limited accounts get none. MQTT users
// get what their rules say.
func (id Identity) withSys(rules []auth.Rule) []auth.Rule {
	switch id.Ref.Principal.Kind {
	case auth.Device, auth.Gateway:
		return slices.DeleteFunc(rules, func(r auth.Rule) bool {
			return r.Action != auth.Publish && auth.IsSys(r.Filter.String())
		})
	case auth.Application, auth.Person:
		b := builder{rules: rules}
		if id.forAll().Covers(sysReaders) {
			b.allow("$SYS/#", auth.Subscribe, auth.Receive)
		}
		return b.rules
	}
	return rules
}
