package profile_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Who acknowledged an alarm, and their comment, take alert:read for its device.
func TestAlarmDetails(t *testing.T) {
	const payload = `{"id":"x","state":"acknowledged","acknowledged_by":"person:ann","comment":"call Bob"}`
	alarms := auth.Principal{Org: "abc123", Kind: auth.System, ID: auth.AlarmService}
	events := limitedTo(false, nil, rbac.EventReceive, rbac.CommandReceive)
	everything := limitedTo(false, nil, rbac.EventReceive, rbac.CommandReceive, rbac.AlertRead)
	mixed := limitedTo(true, []string{"T:D"}, rbac.AlertRead)
	mixed.Parts = append(mixed.Parts, events.Parts...)

	for _, tt := range []struct {
		name, profile, topic string
		id                   profile.Identity
		from                 auth.Principal
		whole                bool
	}{
		{"with alert:read", profile.IoT2, "iot-2/type/T/id/D/alarm", everything, alarms, true},
		{"without", profile.IoT2, "iot-2/type/T/id/D/alarm", events, alarms, false},
		{"for this device", profile.IoT2, "iot-2/type/T/id/D/alarm", mixed, alarms, true},
		{"for another device", profile.IoT2, "iot-2/type/T/id/D2/alarm", mixed, alarms, false},
		{"free topics with alert:read", profile.Plain, "cellar/alarm", everything, alarms, true},
		{"free topics without", profile.Plain, "cellar/alarm", events, alarms, false},
		{"a free topic that looks like a device's", profile.Plain, "iot-2/type/T/id/D/alarm", mixed, alarms, false},
		{"a home", profile.Home, "current/p/d/alarm", events, alarms, false},
		{"a user's own message", profile.Plain, "cellar/alarm", events, auth.Principal{Org: "abc123", Kind: auth.User, ID: "alarm"}, true},
	} {
		name, err := topic.ParseName(tt.topic)
		require.OK(t, err)
		// A broker in another process gets the grant as a Spec.
		g := auth.NewGrant(grant(t, tt.profile, tt.id).Spec())
		got := string(g.Payload(tt.from, name, []byte(payload)))
		want := `{"id":"x","state":"acknowledged"}`
		if tt.whole {
			want = payload
		}
		if got != want {
			t.Errorf("%s: %s, want %s", tt.name, got, want)
		}
	}
}
