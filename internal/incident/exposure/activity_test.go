package exposure

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/timeset"
	"github.com/keepmq/keepmq/internal/incident/accesslog"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

var stolen = auth.Principal{Kind: auth.Application, ID: "stolen"}

// event is something that the stolen key did at a second, on the connection that began at since.
func event(kind accesslog.Kind, since, at int64, what string) accesslog.Event {
	return accesslog.Event{Kind: kind, Who: stolen, Since: since * 1e6, At: at * 1e6, What: what, Address: "192.0.2.66"}
}

// tallied returns what events show of the stolen key from second 1000 to second 2000.
func tallied(events ...accesslog.Event) OrgReach {
	during := timeset.Period{From: time.Unix(1000, 0), Until: time.Unix(2000, 0)}
	l := &Lineage{
		index:   map[string]int{},
		targets: map[string]bool{},
		kinds:   map[string]bool{},
		deeds:   map[deedKey]*Deed{},
		origins: map[deedKey]*Origin{},
	}
	l.expose(Exposure{Credential: Name(stolen), Since: during.From})
	tally := newTally(l, during)
	for _, e := range events {
		tally.add(&e)
	}
	tally.endAll(tally.until, true)
	return l.result()
}

func TestActivityCountsWhatOverlapsThePeriod(t *testing.T) {
	namesake := event(accesslog.Publish, 1100, 1200, "a")
	namesake.Who.Kind = auth.Person
	for _, c := range []struct {
		name        string
		events      []accesslog.Event
		connections int64
		did         []string
		gap         string
	}{
		{name: "ended before", events: []accesslog.Event{event(accesslog.Publish, 100, 200, "a"), event(accesslog.Disconnect, 100, 999, "")}},
		{name: "began after", events: []accesslog.Event{event(accesslog.Publish, 2000, 2001, "a")}},
		{name: "somebody else with the same ID", events: []accesslog.Event{namesake}},
		{
			name:        "subscribed before, and stayed",
			events:      []accesslog.Event{event(accesslog.Subscribe, 100, 200, "a/#"), event(accesslog.Disconnect, 100, 1500, "")},
			connections: 1,
			did:         []string{"subscribe a/# 200-1500"},
		},
		{
			name:        "published during and after",
			events:      []accesslog.Event{event(accesslog.Publish, 1100, 1200, "a"), event(accesslog.Publish, 1100, 2100, "b")},
			connections: 1,
			did:         []string{"publish a 1200-2000"},
		},
		{
			name:        "clock set back",
			events:      []accesslog.Event{event(accesslog.Publish, 1100, 1300, "a"), event(accesslog.Publish, 1100, 1200, "a")},
			connections: 1,
			did:         []string{"publish a 1200-2000"},
		},
		{
			name:   "a request stands for its whole minute",
			events: []accesslog.Event{event(accesslog.Request, 0, 959, "org:read"), event(accesslog.Request, 0, 960, "device:read")},
			did:    []string{"request device:read 960-960"},
		},
		{
			name:        "crash",
			events:      []accesslog.Event{event(accesslog.Publish, 1100, 1200, "a"), {Kind: accesslog.Restart, At: 1300e6}},
			connections: 1,
			did:         []string{"publish a 1200-1300"},
			gap:         "crashed",
		},
		{name: "lost events", events: []accesslog.Event{{Kind: accesslog.Lost, At: 1300e6}}, gap: "could not be stored"},
		{name: "too many topics", events: []accesslog.Event{event(accesslog.Publish, 1100, 1200, "")}, connections: 1, gap: "more topics"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := tallied(c.events...)
			var did []string
			for _, d := range got.Credentials[0].Did {
				did = append(did, fmt.Sprintf("%s %s %d-%d", d.Action, d.What, d.First.Unix(), d.Last.Unix()))
			}
			if got.Connections != c.connections || !slices.Equal(did, c.did) {
				t.Errorf("got %d connections and %q, want %d and %q", got.Connections, did, c.connections, c.did)
			}
			gaps := strings.Join(got.Gaps, " ")
			if !strings.Contains(gaps, c.gap) || (c.gap == "" && gaps != "") {
				t.Errorf("got the gaps %q, want %q", gaps, c.gap)
			}
		})
	}
}

func TestConnectionsFromOneAddressAddUp(t *testing.T) {
	first := event(accesslog.Disconnect, 1100, 1200, "")
	first.Sent, first.Received = 3, 40
	second := event(accesslog.Disconnect, 1300, 1400, "")
	second.Sent, second.Received = 4, 2
	got := tallied(first, second, event(accesslog.Connect, 1500, 1500, "")).Credentials[0].Sources
	want := Origin{Address: "192.0.2.66", Connections: 3, Open: 1, Sent: 7, Received: 42, First: store.FromMicros(1100e6), Last: store.FromMicros(2000e6)}
	if !slices.Equal(got, []Origin{want}) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
