package home_test

import (
	"context"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// roots gives every user the rule for light/#, and eve also one for ann's name.
func roots(_ context.Context, user auth.Principal) (profile.HomeRoots, error) {
	if user.ID == "eve" {
		return profile.HomeRoots{"eve", "light", "ann"}, nil
	}
	return profile.HomeRoots{user.ID, "light"}, nil
}

// Where the rules of two users allow a topic, it belongs to the first device that claims it.
func TestSharedRoots(t *testing.T) {
	h := newHouse(t)
	for i, row := range []struct {
		who, topic, payload string
		ok                  bool
	}{
		{"ann", "device/1", device("light/hall", ""), true},
		{"ann", "device/1", device("light/hall", ""), true},
		{"ann", "device/2", device("outlet/hall", ""), false},
		{"ann", "current/light/hall/on", "1", true},
		{"bob", "current/light/hall/on", "0", false},
		{"bob", "current/light/hall/reachable", "", false},
		{"bob", "current/light/hallway/on", "1", true}, // before its metadata
		{"bob", "device/1", device("light/attic", ""), false},
		{"bob", "device/3", device("light/hall", ""), false},
		{"bob", "device/3", device("light/hall/spot", ""), false},
		{"bob", "device/3", device("light", ""), false},
		{"bob", "device/3", device("light/hallway", ""), true},
		{"bob", "device/3", device("light/hall", ""), false},
		{"ann", "device/1", "", true},
		{"bob", "device/3", device("light/hall", ""), true},
		{"bob", "current/light/hall/on", "0", true},
		{"ann", "current/light/hall/on", "1", false},
		{"ann", "device/4", device("ann/tv", ""), true},
		{"eve", "device/5", device("ann/tv", ""), false},
		{"eve", "device/5", device("ann/radio", ""), true},
		{"ann", "device/6", device("ann/radio", ""), true}, // her own name is open to her

		{"ann", "announce/light/porch", `{"feature":{"on":{"getTopic":"light/state/porch"},"dim":{"setTopic":"light/dim/porch"}}}`, true},
		{"ann", "light/porch/on/get", "1", true},
		{"bob", "light/porch/on/get", "0", false},
		{"bob", "light/porch/on/get", "", false},
		{"bob", "light/state/porch", "0", false},
		{"bob", "light/porch/on/set", "0", true}, // an order
		{"bob", "light/dim/porch", "50", true},
		{"bob", "light/porches/on/get", "1", true},
		{"bob", "announce/light/porch", `{}`, false},
		{"bob", "announce/light/porch", "", false},
		{"bob", "announce/bob/x", `{"topic":"light/porch"}`, false},
		{"bob", "announce/bob/x", `{"feature":{"on":{"getTopic":"light/state/porch"}}}`, false},
		{"bob", "announce/bob/x", `{"feature":{"on":{"setTopic":"light/porch/on/set"}}}`, false},
		{"bob", "announce/bob/x", `{"feature":{"on":{"getTopic":"light/state/shed"}}}`, true},
		{"ann", "announce/light/porch", "", true},
		{"bob", "announce/light/porch", `{}`, true},
		{"bob", "light/porch/on/get", "0", true},
		{"ann", "light/porch/on/get", "1", false},

		{"ann", "device/light.porch", device("ann/x", ""), false},
		{"bob", "device/light.porch", device("bob/x", ""), true},
		{"bob", "device/ann.attic", device("bob/y", ""), true},
		{"ann", "announce/ann/attic", `{}`, false},
	} {
		if err := h.publish(row.who, row.topic, row.payload); (err == nil) != row.ok {
			t.Errorf("row %d: %s on %s: %v", i, row.who, row.topic, err)
		}
	}
}

func TestJanitorFollowsRules(t *testing.T) {
	h := newHouse(t)
	h.run()
	for _, m := range [][2]string{{"provider/p", "{}"}, {"device/1", device("light/hall", "p")}, {"provider/p", ""}} {
		require.OK(t, h.publish("ann", m[0], m[1]))
	}
	h.becomes("current/light/hall/reachable", "0")
}
