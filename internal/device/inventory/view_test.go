package inventory

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/nameset"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
)

// After random changes of devices, gateways, alarms and members, remembered views give what plain sorting gives.
func TestAgainstSorting(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	hub := records.DeviceName{Type: "t", ID: "hub"}
	var c catalog
	var alarms, members nameset.Set
	model := map[records.DeviceName]summary{hub: summarise(hub, records.DeviceName{}, records.DeviceInfo{})}
	c.index.fill([]summary{model[hub]})
	for round := range 40 {
		changes := 2 // so that most blocks stay as they were
		if round < 2 {
			changes = 3000
		}
		for range changes {
			name := records.DeviceName{Type: "t", ID: fmt.Sprint("d", random.IntN(2000))}
			switch kind := random.IntN(9); kind {
			case 0:
				delete(model, name)
				c.index.replace([]records.DeviceName{name}, nil)
			case 1:
				alarms = toggle(alarms, name.String()+" warm")
			case 2, 3, 4:
				members = toggle(members, name.String())
			default:
				var behind records.DeviceName
				switch kind {
				case 5:
					name = hub
				case 6:
					behind = hub
				}
				d := summarise(name, behind, records.DeviceInfo{})
				d.leftAt = random.Int64N(50)
				model[name] = d
				c.index.replace([]records.DeviceName{name}, []summary{d})
			}
		}
		for _, search := range []string{"", "t:d12"} {
			sel := &selection{Filter: Filter{Search: search}, terms: strings.Fields(search)}
			sel.within.Within = []nameset.Union{{members}}
			var want []records.DeviceName
			inAlarm := 0
			for name := range model {
				if members.Has(name.String()) && strings.Contains(name.String(), search) {
					want = append(want, name)
					inAlarm += countAlarms(alarms, name)
				}
			}
			seen := func(n records.DeviceName) int64 { return max(model[n].leftAt, model[model[n].gateway.Value()].leftAt) }
			slices.SortFunc(want, func(a, b records.DeviceName) int { return cmp.Or(cmp.Compare(seen(b), seen(a)), compareNames(a, b)) })
			got, counts := allPages(t, &c, sel, alarms)
			if !slices.Equal(got, want) || counts.Total != len(want) || counts.InAlarm != inAlarm {
				t.Fatalf("round %d, %q: %d devices with %+v, want %d in order with %d in alarm", round, search, len(got), counts, len(want), inAlarm)
			}
		}
	}
	if len(c.index.blocks) < 3 {
		t.Error("too few blocks for this test")
	}
}

func toggle(s nameset.Set, name string) nameset.Set {
	if s.Has(name) {
		return s.With(nil, []string{name})
	}
	return s.With([]string{name}, nil)
}

func allPages(t *testing.T, c *catalog, sel *selection, alarms nameset.Set) ([]records.DeviceName, Counts) {
	t.Helper()
	var all []records.DeviceName
	requested := iam.Page{Limit: 97}
	for {
		p, err := newPage(sel, "-"+ByLastSeen, requested)
		require.OK(t, err)
		chosen, err := c.choose(p, alarms, nil)
		require.OK(t, err)
		all = append(all, chosen.names...)
		if chosen.next == "" {
			return all, chosen.counts
		}
		requested.After = chosen.next
	}
}

func TestSortByChannel(t *testing.T) {
	w := newWorld(t)
	w.create(named("a b c d e f")...)
	w.latest = map[string]Value{"t:b": {Number: 9.5}, "t:c": {Number: -1}, "t:d": {Text: "off", IsText: true}, "t:e": {Number: 10}, "t:gone": {Number: 99}}
	for _, limit := range []int{1, 100} {
		w.expect(Query{Sort: "-channel:kw", Page: iam.Page{Limit: limit}}, "e b c d a f")
		w.expect(Query{Sort: "channel:kw", Page: iam.Page{Limit: limit}}, "c b e d a f")
	}
}

func TestConditionFollowsChanges(t *testing.T) {
	w := newWorld(t)
	w.create(named("a b")...)
	outdated := Query{Filter: Filter{Where: `firmware != "2.4.0"`}}
	w.expect(outdated, "a b")
	_, err := w.Devices.DescribeDevice(t.Context(), root, ours, "t", "a", records.DetailsChange{Info: []byte(`{"fwVersion":"2.4.0"}`)})
	require.OK(t, err)
	w.create(named("c")...)
	w.expect(outdated, "b c")
}

func TestLastSeenThroughAnotherClient(t *testing.T) {
	w := newWorld(t)
	w.create(named("a b c")...)
	at := time.Now().Add(time.Minute).Truncate(time.Second)
	w.Presence.Reported(ours, "t:b", at)
	w.Presence.Reported(ours, "t:c", at.Add(-time.Hour)) // an earlier device with that name
	w.Presence.Reported(ours, "t:unknown", at)
	w.Presence.Reported(theirs, "t:a", at)
	for _, when := range []string{"before", "after"} {
		found, err := w.Find(t.Context(), root, ours, Query{})
		require.OK(t, err)
		if !found.Rows[0].LastSeen.IsZero() || !found.Rows[1].LastSeen.Equal(at) || !found.Rows[2].LastSeen.IsZero() {
			t.Errorf("%s it is stored: %+v", when, found.Rows)
		}
		require.OK(t, w.Presence.Write(t.Context()))
	}
	w.expect(Query{Sort: "-last_seen"}, "b a c")
}

// The first page of a large fleet looks only at the best readings, unless those are of other devices.
func TestSortByChannelAmongManyReadings(t *testing.T) {
	w := newWorld(t)
	w.create(named("a b c d e")...)
	w.latest = map[string]Value{"t:b": {Number: 5000}, "t:c": {Number: 6000}, "t:d": {Text: "off", IsText: true}, "t:e": {Number: 1000}}
	for i := range 2000 {
		w.latest[fmt.Sprint("other:", i)] = Value{Number: float64(i)}
	}
	for limit := 1; limit <= 5; limit++ {
		w.expect(Query{Sort: "-channel:kw", Page: iam.Page{Limit: limit}}, "c b e d a")
		w.expect(Query{Sort: "channel:kw", Page: iam.Page{Limit: limit}}, "e b c d a")
	}
}
