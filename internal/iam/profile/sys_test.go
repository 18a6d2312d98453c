package profile_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// A rule for everybody gives $SYS to MQTT users, and not to devices.
func TestDevicesGetNoSys(t *testing.T) {
	filter, err := topic.ParseFilter("$SYS/#")
	require.OK(t, err)
	rules := []auth.Rule{{Action: auth.Subscribe, Filter: filter}, {Action: auth.Receive, Filter: filter}}
	for kind, name := range map[auth.Kind]string{auth.User: "ann", auth.Device: "plug:one", auth.Gateway: "hub:one"} {
		ref := auth.Ref{Principal: auth.Principal{Org: "abc123", Kind: kind, ID: name}, Client: "one"}
		g, err := profile.Grant(profile.FirstSettings(profile.Plain), profile.Identity{Ref: ref, Patterns: rules})
		require.OK(t, err)
		want := kind == auth.User
		if (g.AllowFilter(filter) == nil) != want || g.ReceivesAll(filter) != want {
			t.Errorf("%v: want access to be %v", kind, want)
		}
	}
}

func TestTokenLimitsSys(t *testing.T) {
	id := identity(auth.Application, "a-abc123-0123456789", "a:abc123:app")
	table{"$SYS/a": "$SYS/a"}.check(t, grant(t, profile.Plain, id), auth.Receive)
	id.Token = &profile.TokenLimits{Rules: everything()}
	table{"a": "a", "$SYS/a": ""}.check(t, grant(t, profile.Plain, id), auth.Receive)
}

// Rules of earlier releases for other topics below $SYS still hold.
func TestOnlyTheFiguresBelongToTheServer(t *testing.T) {
	filter, err := topic.ParseFilter("$SYS/#")
	require.OK(t, err)
	id := identity(auth.User, "ann", "one")
	id.Patterns = []auth.Rule{{Action: auth.Publish, Filter: filter}}
	table{"$SYS/old/uptime": "$SYS/old/uptime", "$SYS/broker/uptime": ""}.check(t, grant(t, profile.Plain, id), auth.Publish)
	for _, name := range []string{"$SYS/broker/heap/current", "$SYS/broker/clients/mine", "$SYS/broker/uptime/site-4"} {
		table{name: name}.check(t, grant(t, profile.Plain, id), auth.Publish)
		table{name: ""}.check(t, grant(t, profile.Plain, identity(auth.User, "bob", "one")), auth.Publish)
	}
}
