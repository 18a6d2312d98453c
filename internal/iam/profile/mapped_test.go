package profile_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

// Where clients choose their topics, a device may connect, but has none until it is given some.
func TestDeviceBeginsWithoutTopics(t *testing.T) {
	for _, name := range []string{profile.Plain, profile.Home} {
		for _, id := range []profile.Identity{identity(auth.Device, "T:D", "d:abc123:T:D"), identity(auth.Gateway, "T:D", "g:abc123:T:D")} {
			grant, err := profile.Grant(profile.FirstSettings(name), id)
			require.OK(t, err)
			for _, text := range []string{"D", "device/D", "iot-2/evt/status/fmt/json"} {
				to, err := topic.ParseName(text)
				require.OK(t, err)
				if grant.Allow(auth.Publish, to) == nil || grant.Receives(to) {
					t.Errorf("in %s, %v may use %s", name, id.Ref.Principal, text)
				}
			}
		}
	}
}
