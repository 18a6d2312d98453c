package erasure

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/registry/registrytest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const org auth.OrgID = "ours00"

var (
	admin = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "test"}, Admin: true}
	pump  = records.DeviceName{Type: "pump", ID: "b"}
)

// A world has real stores, the device pump:b, and a rule that values above 8 are an alarm.
type world struct {
	*Service
	t      *testing.T
	ctx    context.Context
	series *faultyStore
	topic  string // of the device's events
}

type faultyStore struct {
	tsdb.Database
	onFailedDelete func() // if set, Delete calls it and fails
}

func (s *faultyStore) Delete(ctx context.Context, id auth.OrgID, name tsdb.Name) error {
	if s.onFailedDelete != nil {
		s.onFailedDelete()
		return errors.New("the disk is full")
	}
	return s.Database.Delete(ctx, id, name)
}

func newWorld(t *testing.T, profile string) *world {
	t.Parallel()
	base, e, ctx := registrytest.New(t), remotetest.Open(t), t.Context()
	r, db, log := base.Registry, base.DB, base.Log
	w := &world{t: t, ctx: iam.ForOrg(ctx, org), topic: "iot-2/type/pump/id/b/evt/s/fmt/json"}
	require.Value(r.Orgs.CreateOrg(ctx, admin, records.Org{ID: org, Profile: profile}))
	typ := records.DeviceType{Org: org, ID: "pump"}
	if profile == records.ProfilePlain {
		w.topic, typ.Mapping = "site/b/data", &mapping.Mapping{Events: []string{"site/{device}/data"}, Register: 10}
	}
	require.Value(r.Devices.CreateDeviceType(ctx, admin, typ))
	sealer := func(ctx context.Context, id auth.OrgID) (tsdb.Sealer, error) { return base.Ring.Sealer(ctx, id) }
	w.series = &faultyStore{Database: require.Value(tsdb.Open(tsdb.Options{Dir: t.TempDir(), Log: log, Sealer: sealer}))}
	t.Cleanup(func() { require.OK(t, w.series.Close()) })
	alerts := alert.New(alert.Config{DB: db, Ring: base.Ring, Access: r.Access, Certificates: r.Certificates, Members: r.Members, People: r.People, Log: log})
	h := history.New(history.Config{DB: db, Access: r.Access, Devices: r.Devices, Engine: e, Store: w.series, Alerts: alerts, Log: log})
	alarms := alarm.New(alarm.Config{DB: db, Access: r.Access, Devices: r.Devices, Orgs: r.Orgs, History: h, Engine: e, Alerts: alerts, Log: log})
	h.Observe = alarms.Observe
	remotetest.Run(t, h.Run)
	require.Value(h.Configure(ctx, admin, org, history.Change{Enabled: new(true)}))
	require.Value(alarms.Create(ctx, admin, org, alarm.Rule{Name: "Warm", Channel: "c", Above: new(8.0)}))
	w.Service = New(Config{DB: db, Devices: r.Devices, History: h, Engine: e, Log: log})
	w.create()
	return w
}

func inBothProfiles(t *testing.T, test func(*world)) {
	for _, name := range []string{records.ProfileIoT2, records.ProfilePlain} {
		t.Run(name, func(t *testing.T) { test(newWorld(t, name)) })
	}
}

func (w *world) create() {
	_, _, err := w.Devices.CreateDevice(w.ctx, admin, records.Device{Org: org, Type: "pump", ID: "b"})
	require.OK(w.t, err)
}

func (w *world) delete() { require.OK(w.t, w.Devices.DeleteDevice(w.ctx, admin, org, "pump", "b")) }

func (w *world) exec(statement string) {
	require.OK(w.t, w.DB.Update(w.ctx, func(tx *store.Tx) error {
		_, err := tx.ExecContext(w.ctx, statement, org)
		return err
	}))
}

// publish sends a retained event, in a millisecond of its own.
func (w *world) publish(value int) {
	time.Sleep(2 * time.Millisecond)
	m := &engine.Message{Org: org, Topic: require.Value(topic.ParseName(w.topic)), QoS: 1, Retain: true, Payload: fmt.Appendf(nil, `{"c":%d}`, value)}
	m.From = auth.Principal{Org: org, Kind: auth.User, ID: "u"}
	done := make(chan error, 1)
	w.Engine.Publish(w.ctx, m, func(err error) { done <- err })
	require.OK(w.t, <-done)
}

func (w *world) awaitRecorder() {
	recorder := auth.Principal{Org: org, Kind: auth.System, ID: "history"}
	require.Eventually(w.t, 8*time.Second, "the recorder's queue is empty", func() bool { return require.Value(w.Engine.Stats(w.ctx, recorder)).Queued == 0 })
}

func (w *world) record(value int) {
	w.publish(value)
	w.awaitRecorder()
}

// whileQueued runs fn while an event waits in the recorder's queue.
func (w *world) whileQueued(value int, fn func()) {
	require.OK(w.t, w.History.Paused(w.ctx, org, func() error {
		w.publish(value)
		fn()
		return nil
	}))
	w.awaitRecorder()
}

// has compares all readings and alarms. A former name is cut after its tilde.
func (w *world) has(want string) {
	w.t.Helper()
	var all []string
	for _, name := range require.Value(w.History.Store.Names(w.ctx, org, "")) {
		require.Value(w.History.Store.Read(w.ctx, org, name, func(v tsdb.View) error {
			return v.Readings(0, time.Now().Add(time.Hour).UnixMilli(), func(points []tsdb.Point) error {
				for _, p := range points {
					all = append(all, fmt.Sprint(name.Source, "=", p.Sum))
				}
				return nil
			})
		}))
	}
	all = append(all, require.Value(w.column(w.ctx, `SELECT source || '=' || state FROM alarm ORDER BY raised_at`))...)
	if got := regexp.MustCompile(`pump:|\d{8}T[\d.]+`).ReplaceAllString(strings.Join(all, " "), ""); got != want {
		w.t.Fatalf("got %q, want %q", got, want)
	}
}

// stores compares how many channels, retained messages and alerts of alarms are stored, visibly or not.
func (w *world) stores(want ...int) {
	w.t.Helper()
	got := []int{
		len(require.Value(w.series.Names(w.ctx, org, ""))),
		int(require.Value(w.Engine.Stats(w.ctx, auth.Principal{Org: org})).Retained),
		len(require.Value(w.column(w.ctx, `SELECT id FROM alert WHERE alarm <> ''`))),
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("channels, retained messages and alerts: %v, want %v", got, want)
	}
}

func TestIDIsReusedWhileEventsAreQueued(t *testing.T) {
	inBothProfiles(t, func(w *world) {
		w.record(10)
		w.whileQueued(11, func() {
			w.delete()
			w.has("b=10 b=active")
			w.create()
		})
		w.has("b~=10 b~=11 b~=cleared")
		require.OK(t, w.finishAll(w.ctx))
		w.stores(1, 0, 1)
		w.record(12)
		w.has("b=12 b~=10 b~=11 b~=cleared b=active")

		first := require.Value(w.Devices.Lineages(w.ctx, org)).Of("pump:b")[0]
		require.Value(w.Erase(w.ctx, admin, org, records.DeviceName{Type: "pump", ID: strings.TrimPrefix(first.FormerName(), "pump:")}))
		w.has("b=12 b=active")
		w.stores(1, 1, 1)
	})
}

func TestMappingLeavesADeletedIDToAPerson(t *testing.T) {
	w := newWorld(t, records.ProfilePlain)
	w.whileQueued(1, func() {
		w.delete()
		w.publish(2)
	})
	w.has("b=1")
	w.create()
	w.record(2)
	w.has("b=2 b~=1")
	if report := require.Value(w.Erase(w.ctx, admin, org, pump)); !strings.Contains(report.Remains[0], "pump:b~") {
		t.Errorf("the earlier device is not named: %q", report.Remains)
	}
	w.create()
	w.record(3)
	w.has("b=3 b~=1")
}

func TestQueuedEventsDoNotUndoAnErasure(t *testing.T) {
	inBothProfiles(t, func(w *world) {
		w.record(10)
		w.whileQueued(11, func() { require.Value(w.begin(w.ctx, admin, org, pump)) })
		require.OK(t, w.finishAll(w.ctx))
		w.stores(0, 0, 0)
		w.create() // so nothing has registered it again
		w.record(12)
		w.has("b=12 b=active")
	})
}

func TestFailedErasureIsReportedAndFinishedLater(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.record(10)
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	w.series.onFailedDelete = cancel
	if _, err := w.Erase(ctx, admin, org, pump); !strings.Contains(errs.Message(err), "not all erased") {
		t.Fatal(err)
	}
	w.has("")
	w.create()
	w.record(1)
	w.series.onFailedDelete = nil
	require.OK(t, New(w.Config).finishAll(w.ctx))
	w.has("b=1")
	w.stores(1, 1, 0)
}

func TestDeviceDeletedByAnEarlierRelease(t *testing.T) {
	for _, backfilled := range []bool{true, false} {
		t.Run(fmt.Sprint(backfilled), func(t *testing.T) {
			w := newWorld(t, records.ProfileIoT2)
			w.record(10)
			w.exec(`DELETE FROM device WHERE org = $1`)
			w.exec(`INSERT INTO tombstone_backfill (org) VALUES ($1)`)
			if backfilled {
				require.OK(t, w.finishAll(w.ctx))
			}
			w.has("b=10 b=active")
			w.create()
			require.OK(t, w.finishAll(w.ctx))
			w.record(1)
			w.has("b=1 b~=10 b~=cleared")
		})
	}
}

func TestReplacementKeepsTheHistory(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	replace := func() error {
		_, _, err := w.Devices.ReplaceDevice(w.ctx, admin, records.Device{Org: org, Type: "pump", ID: "b"}, secret.String{})
		return err
	}
	w.record(1)
	w.delete()
	w.create()
	w.record(10)
	w.delete()
	require.OK(t, replace())
	w.record(11)
	w.has("b=10 b=11 b~=1 b=active")
	require.Value(w.Erase(w.ctx, admin, org, pump))
	if err := replace(); errs.CodeOf(err) != errs.Conflict {
		t.Errorf("after an erasure: %v", err)
	}
}

func TestAlarmsGoWithTheHistoryOfADeletedDevice(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.record(10)
	w.delete()
	require.OK(t, w.History.Delete(w.ctx, admin, org, "pump:b", ""))
	w.has("")
	w.stores(0, 1, 0)
}

func TestSourcesThatResembleStoredNames(t *testing.T) {
	inBothProfiles(t, func(w *world) {
		w.delete()
		w.create()
		values := []reading.Value{{Channel: "c", Time: time.Now().UnixMilli(), Number: 1}}
		for _, source := range []string{"pump:b#1", "a#b", "a/#"} {
			if w.History.Import(w.ctx, admin, org, source, values) == nil {
				w.t.Errorf("%s is accepted", source)
			}
		}
		for _, source := range []string{"a/b~20200101T000000.000", "pump:b~20200101T000000.000", "pump:b~x", "~/a"} {
			require.Value(w.series.Append(w.ctx, org, []tsdb.Reading{{Name: tsdb.Name{Source: source, Channel: "c"}, Time: values[0].Time, Value: 1}}, nil))
		}
		w.has("a/b~=1 b~=1 b~x=1 ~/a=1")
	})
}

func TestNothingIsFinishedWhilePaused(t *testing.T) {
	w := newWorld(t, records.ProfileIoT2)
	w.record(1)
	require.Value(w.begin(w.ctx, admin, org, pump))
	require.OK(t, w.Paused(w.ctx, org, func() error {
		ctx, cancel := context.WithTimeout(w.ctx, 50*time.Millisecond)
		defer cancel()
		if err := w.Finish(ctx, org); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Finish returned %v", err)
		}
		return nil
	}))
	require.OK(t, w.Finish(w.ctx, org))
	w.has("")
}
