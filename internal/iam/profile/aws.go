package profile

import (
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

var (
	awsThings  = topic.MustFilters("$aws/things/", "#")
	allShadows = topic.MustFilters("$aws/things/", "+/shadow/#")[0]
	noShadows  = []auth.Rule{{Action: auth.Publish, Filter: allShadows, Deny: true}, {Action: auth.Receive, Filter: allShadows, Deny: true}}
)

// IsBackend reports whether a client may use the shadows of things that it does not act for, as far as its grant
// allows their topics. A device's credential never may, however wide its rules are.
func (id Identity) IsBackend() bool {
	if len(id.Topics.ShadowTypes()) == 0 {
		return false
	}
	switch id.Ref.Principal.Kind {
	case auth.Application, auth.Person, auth.System:
		return true
	case auth.User:
		return len(id.OwnDevices) == 0 && !id.OfDevices && slices.ContainsFunc(id.Rules, isBackendRule)
	default:
		return false
	}
}

// isBackendRule reports whether a rule allows shadows. One with %u or %c is written for a device.
func isBackendRule(r auth.Rule) bool {
	return !r.Deny && r.Filter.Overlaps(allShadows) && !strings.Contains(r.Filter.String(), "%")
}

// withoutSharedShadows keeps the rules that all users and devices have from widening a backend's own.
func (id Identity) withoutSharedShadows() Identity {
	if id.IsBackend() {
		id.Patterns = slices.Concat(id.Patterns, noShadows)
	}
	return id
}

// serveAWS limits a client to the topics that its organisation serves below $aws/, and passes the client's requests to the server.
func (id Identity) serveAWS(spec *auth.Spec) {
	spec.AWS = id.Topics.AWS()
	if spec.AWS == nil || !spec.AWS.Things {
		return
	}
	spec.AWS.Backend = id.IsBackend()
	spec.Guarded = slices.Concat(spec.Guarded, awsThings)
}

// awsRules returns the rules below $aws/ for permissions in the whole organisation. A shadow needs the same permissions as in the API.
func (id Identity) awsRules(set rbac.Set) []auth.Rule {
	if id.Topics.AWS() == nil {
		return nil
	}
	b := builder{prefix: "$aws/"}
	if set.Covers(rbac.Of(rbac.EventPublish, rbac.CommandPublish)) {
		b.allow("rules/#", auth.Publish)
	}
	if !set.Covers(rbac.Of(rbac.EventReceive, rbac.CommandReceive)) {
		return b.rules
	}
	b.allow("#", auth.Subscribe, auth.Receive)
	operation := "get"
	if set.Has(rbac.DeviceManage) {
		operation = "+"
	}
	b.allow("things/+/shadow/"+operation, auth.Publish)
	b.allow("things/+/shadow/name/+/"+operation, auth.Publish)
	return b.rules
}

// WhoseShadows says whether a client counts as a backend, for a person who asks about a shadow's topic. For any other, it returns "".
func WhoseShadows(id Identity, asked string) string {
	f, err := topic.ParseFilter(asked)
	switch {
	case err != nil || len(id.Topics.ShadowTypes()) == 0 || !f.Overlaps(allShadows):
		return ""
	case id.IsBackend():
		return "it counts as a backend, and is served the shadows of all things that this allows"
	}
	return "it is no backend, and is served only the shadows of its own devices"
}
