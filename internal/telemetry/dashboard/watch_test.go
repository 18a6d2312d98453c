package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/device/inventory"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestOnlyWhatIsShownWakesAView(t *testing.T) {
	checkWatches(t, (*watches).recorded)
	checkWatches(t, func(ws *watches, org auth.OrgID, all []tsdb.Reading) {
		ws.recordedElsewhere(org, history.DigestOf(all))
	})
}

func checkWatches(t *testing.T, recorded func(*watches, auth.OrgID, []tsdb.Reading)) {
	w := newWorld(t)
	ctx := t.Context()
	watchOf := func(kind string) *Watch {
		id := w.share(everybody, panelOf(kind, PanelSource{Group: "acme", Channel: "celsius"}))
		watch := w.Watch(w.org)
		require.OK(t, watch.Narrow(ctx, require.Value(w.Open(ctx, w.owner, w.org, id, ""))))
		return watch
	}
	plot, table, access := watchOf(KindSeries), watchOf(KindTable), w.WatchAccess(w.org)
	plot.Take() // the table was stored after it
	woken := func(want ...Changes) {
		t.Helper()
		w.equal([]Changes{plot.Take(), table.Take(), access.Take()}, fmt.Sprint(want))
	}
	record := func(org auth.OrgID, source, channel string) {
		recorded(&w.watches, org, []tsdb.Reading{{Name: tsdb.Name{Source: source, Channel: channel}}})
	}
	connect := func(source string) {
		w.Inventory.Presence.Note(presence.Event{Who: auth.Principal{Org: w.org, Kind: auth.Device, ID: source}, Connected: true})
		require.OK(t, w.Inventory.Presence.Write(ctx))
	}

	record(w.org, "fridge:cold-3", "celsius")
	record(w.org, "fridge:cold-2", "humidity")
	record("other1", "fridge:cold-2", "celsius")
	connect("fridge:cold-3")
	w.DB.Changes().Announce(store.Change{Org: "other1"})
	woken(0, 0, 0)

	record(w.org, "fridge:cold-2", "celsius")
	woken(NewReadings, NewReadings, 0)
	connect("fridge:cold-2")
	woken(0, NewStates, 0)
	w.fridge("new")
	woken(NewStates, NewStates, 0)
	require.OK(t, w.Devices.ChangeGroupDevices(ctx, w.owner, w.org, "acme", []records.DeviceName{{Type: "fridge", ID: "new"}}, nil))
	woken(NewSettings, NewSettings, NewSettings)

	table.AddLoaded([]Content{{Rows: []Row{{Device: &inventory.Row{Device: records.Device{Gateway: "fridge:cold-3"}}}}}})
	table.Take()
	connect("fridge:cold-3")
	woken(0, NewStates, 0)

	w.watches.of(w.org).index(plot, &interest{prefixes: []string{"meter:"}, channels: map[string]bool{"kw": true}})
	record(w.org, "plug:1", "kw")
	record(w.org, "meter:1", "volts")
	woken(0, 0, 0)
	record(w.org, "meter:1", "kw")
	woken(NewReadings, 0, 0)

	alarms := require.Value(w.Preview(ctx, w.owner, w.org, Definition{Name: "Alarms", Panels: []Panel{{Kind: KindAlarms}}}, ""))
	table.AddLoaded([]Content{{Alarms: []alarm.Detail{{Alarm: alarm.Alarm{Source: "pump:1"}}}}})
	require.OK(t, table.Narrow(ctx, alarms))
	woken(0, NewStates, 0)
	record(w.org, "pump:1", "bar")
	woken(0, NewReadings, 0)

	plot.Close()
	table.Close()
	access.Close()
	w.equal(len(w.watches.byOrg), "0")
}

func TestRightsTellViewersApart(t *testing.T) {
	w := newWorld(t)
	id := w.share(everybody)
	rights := func(a iam.Actor) string {
		return require.Value(require.Value(w.Open(t.Context(), a, w.org, id, "")).Rights(t.Context()))
	}
	acme := rights(w.key("viewer", "acme"))
	w.equal(rights(w.key("viewer", "acme")), acme)
	for _, other := range []iam.Actor{w.key("viewer", "rival"), w.key("viewer", "acme", "rival"), w.key("viewer"), w.key("manager", "acme")} {
		w.equal(rights(other) == acme, "false")
	}
}

func TestEmbeddingSites(t *testing.T) {
	w := &world{t: t}
	w.equal(require.Value(parseEmbed("HTTPS://A.example:443/, https://a.example\nhttps://b:8443")), "https://a.example https://b:8443")
	for _, bad := range []string{
		"*", "'self'", "https:", "a.example", "http://a.example", "https://*.example", "https://a.example/page", "https://a.example?x",
		"https://a.example;sandbox", "https://me@a.example", "https://a.example:*", "https://a.example:0", "https://a.example:65536",
		"https://bücher.example", "https://\u212a.example", "https://a..example", strings.Repeat("https://a.example ", 11),
	} {
		_, err := parseEmbed(bad)
		w.refused(err, errs.Invalid, "embed")
	}
}

// BenchmarkRecordedWhileWatched measures what 100 open views of other devices add to recording one reading.
func BenchmarkRecordedWhileWatched(b *testing.B) {
	var s Service
	for i := range 100 {
		s.watches.of("org").index(s.Watch("org"), &interest{sources: map[string]bool{fmt.Sprint("pump:", i): true}})
	}
	readings := make([]tsdb.Reading, 100_000)
	for i := range readings {
		readings[i].Source = fmt.Sprint("meter:", i)
	}
	for b.Loop() {
		s.watches.recorded("org", readings)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(readings)), "ns/reading")
}
