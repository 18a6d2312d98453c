package engine_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// checkMatching fails if a subscriber would miss the partition of a topic that its filter matches.
func checkMatching(t *testing.T, key, filter, name string) {
	f, badFilter := topic.ParseFilter(filter)
	n, badName := topic.ParseName(name)
	if engine.CheckKey(key) != nil || badFilter != nil || badName != nil || !f.Match(n) {
		return
	}
	layout := engine.Layout{Count: engine.MaxPartitions, Key: key}
	if !layout.Matching(f).Has(layout.Of(name)) {
		t.Errorf("by %q, the filter %q misses %q", key, filter, name)
	}
}

func paths(depth int, levels ...string) []string {
	all := slices.Clone(levels)
	if depth == 1 {
		return all
	}
	for _, rest := range paths(depth-1, levels...) {
		for _, level := range levels {
			all = append(all, level+"/"+rest)
		}
	}
	return all
}

func TestFiltersReachTheirTopics(t *testing.T) {
	filters, names := paths(3, "a", "b", "", "+", "#"), paths(3, "a", "b", "")
	for _, key := range paths(3, "a", "+", "{key}") {
		for _, filter := range filters {
			for _, name := range names {
				checkMatching(t, key+"/#", filter, name)
			}
		}
	}
}

func FuzzLayout(f *testing.F) {
	f.Add("site/{key}/#", "+/a/#", "site/a")
	f.Fuzz(checkMatching)
}

func TestDeviceHasOnePartition(t *testing.T) {
	layout := engine.Layout{Count: 12, Homes: 12, Key: engine.DeviceKey}
	home := layout.Home(engine.SessionID{Owner: auth.Principal{Kind: auth.Device, ID: "meter:m1"}})
	commands, _ := topic.ParseFilter("iot-2/type/meter/id/m1/cmd/+/fmt/+")
	if layout.Of("iotdevice-1/type/meter/id/m1/response") != home || layout.Matching(commands) != engine.Only(home) {
		t.Errorf("its home is %d, and its commands are in %b", home, layout.Matching(commands))
	}
}

func TestBadKeys(t *testing.T) {
	long := strings.Repeat("{key}/", 50) + "#"
	for _, key := range []string{"", "#", "site/+/#", "site/{key}", "$share/g/{key}/#", "site-{key}/#", "{key}/{id}/#", "#/{key}/#", "a\n/{key}/#", long} {
		if engine.CheckKey(key) == nil {
			t.Errorf("%q is accepted", key)
		}
	}
}
