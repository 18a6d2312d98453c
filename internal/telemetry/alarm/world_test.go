package alarm

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A world is a Service with real stores. The test plays the recorder, and moves the clock.
type world struct {
	*Service
	t     testing.TB
	org   auth.OrgID
	admin iam.Actor

	second   float64 // since epoch
	recorder history.Progress
	off      bool // the recorder does not run
	stalled  bool // it runs, but events wait in its queue
	Registry *registry.Registry
}

// newWorld returns an organisation with history on. With devices, it has fridge:a, fridge:b and pump:c.
func newWorld(t testing.TB, profile string) *world {
	ctx := t.Context()
	w := &world{t: t, org: "ours00", admin: iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}}
	base := registrytest.New(t)
	db, log, ring := base.DB, base.Log, base.Ring
	r := base.Registry
	w.Registry = r
	require.Value(r.Orgs.CreateOrg(ctx, w.admin, records.Org{ID: w.org, Profile: profile}))
	sealer := func(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) { return ring.Sealer(ctx, org) }
	readings := require.Value(tsdb.Open(tsdb.Options{Dir: t.TempDir(), Log: log, Sealer: sealer}))
	t.Cleanup(func() { readings.Close() })
	alerts := alert.New(alert.Config{DB: db, Ring: ring, Access: r.Access, Certificates: r.Certificates, Members: r.Members, People: r.People, Log: log})
	e := remotetest.Open(t)
	h := history.New(history.Config{DB: db, Access: r.Access, Devices: r.Devices, Engine: e, Store: readings, Alerts: alerts, Log: log})
	remotetest.Run(t, h.Run)
	w.start(Config{DB: db, Access: r.Access, Devices: r.Devices, Orgs: r.Orgs, History: h, Engine: e, Alerts: alerts, Log: log})
	w.configure(history.Change{Enabled: new(true)})
	if profile == records.ProfileIoT2 {
		for _, typ := range []string{"fridge", "pump"} {
			require.Value(r.Devices.CreateDeviceType(ctx, w.admin, records.DeviceType{Org: w.org, ID: typ}))
		}
		for _, d := range names("fridge:a", "fridge:b", "pump:c") {
			_, _, err := r.Devices.CreateDevice(ctx, w.admin, records.Device{Org: w.org, Type: d.Type, ID: d.ID})
			require.OK(t, err)
		}
	}
	return w
}

func names(sources ...string) (all []records.DeviceName) {
	for _, source := range sources {
		typ, id, _ := strings.Cut(source, ":")
		all = append(all, records.DeviceName{Type: typ, ID: id})
	}
	return all
}

func (w *world) millis() int64 { return epoch + int64(w.second*1000) }

func (w *world) start(c Config) {
	before := w.Service
	w.Service = New(c)
	if before != nil {
		w.batch = before.batch
	}
	w.now = func() time.Time { return time.UnixMilli(w.millis()) }
	w.progress = func(auth.OrgID) (history.Progress, bool) { return w.recorder, !w.off }
	w.recorder = history.Progress{Since: w.millis()}
}

// restart crashes the server, and starts it again after some seconds.
func (w *world) restart(after float64) {
	w.second += after
	w.start(w.Config)
	require.OK(w.t, w.withBoard(w.t.Context(), w.org, w.tick))
}

func (w *world) configure(c history.Change) {
	w.off = !require.Value(w.History.Configure(w.t.Context(), w.admin, w.org, c)).Enabled
	w.recorder = history.Progress{Since: w.millis()}
}

// pass lets seconds go by, with a tick after each.
func (w *world) pass(seconds int) {
	w.t.Helper()
	for range seconds {
		w.second++
		if !w.stalled {
			w.recorder.Through = w.millis()
		}
		require.OK(w.t, w.withBoard(w.t.Context(), w.org, w.tick))
		for w.board(w.org).behind {
			require.OK(w.t, w.withBoard(w.t.Context(), w.org, w.tick))
		}
		require.OK(w.t, w.maintain(w.t.Context(), w.board(w.org)))
		require.OK(w.t, w.dispatch(w.t.Context(), w.board(w.org)))
	}
}

func named(source, channel string, events ...event) []tsdb.Reading {
	all := slices.Concat(events...)
	for i := range all {
		all[i].Name = tsdb.Name{Source: source, Channel: channel}
	}
	return all
}

func (w *world) store(readings []tsdb.Reading) {
	require.Value(w.History.Store.Append(w.t.Context(), w.org, readings, nil))
	w.Stored(w.org, nil)
}

// record does what the recorder does with a batch.
func (w *world) record(readings []tsdb.Reading) {
	w.t.Helper()
	require.OK(w.t, w.Observe(w.t.Context(), w.org, readings))
	w.store(readings)
}

// send records a live value of the channel celsius.
func (w *world) send(source string, value float64) {
	w.t.Helper()
	w.second += 0.125
	w.record(named(source, "celsius", untimed(w.second, value)))
}

func (w *world) sendText(source, text string) {
	w.second += 0.125
	e := untimed(w.second, 0)
	e[0].Text = text
	w.record(named(source, "state", e))
}

// load imports a value of the channel celsius.
func (w *world) load(source string, second, value float64) {
	e := at(0, second, value)
	e[0].Arrived = 0
	w.store(named(source, "celsius", e))
}

// create makes a rule, by default "R" on celsius.
func (w *world) create(r Rule) Rule {
	w.t.Helper()
	if r.Name == "" {
		r.Name = "R"
	}
	if r.Channel == "" {
		r.Channel = "celsius"
	}
	r, err := w.Create(w.t.Context(), w.admin, w.org, r)
	require.OK(w.t, err)
	return r
}

func (w *world) edit(change func(*Rule)) {
	w.t.Helper()
	w.second += 0.125
	_, err := w.Update(w.t.Context(), w.admin, w.org, "R", change)
	require.OK(w.t, err)
}

// alarms returns all alarms, oldest first.
func (w *world) alarms() []Alarm {
	return require.Value(w.selectAlarms(store.ForOrg(w.t.Context(), string(w.org)), `org = $1 ORDER BY raised_at`, w.org))
}

// want checks the source and state of all alarms, oldest first.
func (w *world) want(states ...string) {
	w.t.Helper()
	var got []string
	for _, a := range w.alarms() {
		got = append(got, a.Source+" "+a.State)
	}
	if !slices.Equal(got, states) {
		w.t.Fatalf("at second %v the alarms are %q, want %q", w.second, got, states)
	}
}

func (w *world) group(id string, sources ...string) {
	require.Value(w.Devices.CreateGroup(w.t.Context(), w.admin, records.Group{Org: w.org, ID: id}))
	require.OK(w.t, w.Devices.ChangeGroupDevices(w.t.Context(), w.admin, w.org, id, names(sources...), nil))
}

// key returns an API key with the given permissions, limited to groups if there are any.
func (w *world) key(groups []string, ps ...rbac.Permission) iam.Actor {
	app := records.Application{Org: w.org, Role: rbac.Owner, Permissions: rbac.Of(ps...).Names(), Limited: groups != nil, Groups: groups}
	app, _, err := w.Registry.Applications.CreateApplication(w.t.Context(), w.admin, app)
	require.OK(w.t, err)
	return iam.Actor{Principal: app.Principal()}
}
