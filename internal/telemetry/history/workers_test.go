package history

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink/linktest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

// noAlarms stands in for package alarm, which imports this one.
type noAlarms struct{}

func (noAlarms) Changed() bool                                       { return false }
func (noAlarms) Reset()                                              {}
func (noAlarms) Close()                                              {}
func (noAlarms) Observe(context.Context, []tsdb.Reading, bool) error { return nil }
func (noAlarms) Stored(context.Context, []tsdb.Reading, bool) error  { return nil }
func (noAlarms) Advance(context.Context, int64) error                { return nil }

// openPartitioned returns a history of two stores.
func (h *recording) openPartitioned() (*partitioned.Database, partitioned.Writers) {
	t, ctx := h.t, context.Background()
	var control, writers [2]linktest.Leaders
	for i := range control {
		s, err := partitioned.OpenServer(tsdb.Options{Dir: t.TempDir(), Partition: tsdb.Partition{Index: i, Of: len(control)}, Log: h.Log})
		require.OK(h.t, err)
		control[i].Serve, writers[i].Serve = s.Serve, s.ServeWriters
		t.Cleanup(func() {
			control[i].Cut()
			writers[i].Cut()
			require.OK(h.t, s.Close())
		})
	}
	old, err := tsdb.Open(tsdb.Options{Dir: t.TempDir(), Log: h.Log,
		Sealer: func(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) { return h.base.Ring.Sealer(ctx, org) }})
	require.OK(h.t, err)
	cfg := partitioned.Config{
		Old: old, Quota: h.Quota, MaxChannels: h.MaxChannels, Scratch: t.TempDir(), Ring: h.base.Ring, Log: h.Log,
		Partitions: func() int { return len(control) },
		Leading:    func() bool { return true },
		Dial:       func(ctx context.Context, i int) (net.Conn, error) { return control[i].Dial(ctx, "", i) },
	}
	db, err := partitioned.Open(ctx, cfg)
	require.OK(h.t, err)
	t.Cleanup(func() { require.OK(h.t, db.Close()) })
	cfg.Dial = func(ctx context.Context, i int) (net.Conn, error) { return writers[i].Dial(ctx, "", i) }
	return db, partitioned.OpenWriters(ctx, cfg)
}

// newRecordingOnLeaders returns a recording with three workers, and the mapped type meter.
func newRecordingOnLeaders(t *testing.T) (*recording, *linktest.Leaders) {
	h, ctx := newRecording(t, false), t.Context()
	db, writers := h.openPartitioned()
	workers := &Workers{Writers: writers, Borrow: func(*rpc.Conn) Borrower { return noAlarms{} }, Log: h.Log}
	t.Cleanup(workers.Close)
	leaders := &linktest.Leaders{Serve: workers.Serve}
	require.OK(t, h.Paused(ctx, recordedOrg, func() error {
		h.Store = flushingStore{deviceStore{db, h.Devices}, h.flushBuffers}
		h.Leaders = &Leaders{Store: db, Dial: leaders.Dial, Lend: func(auth.OrgID, *rpc.Mux) Lender { return noAlarms{} }}
		divide := h.inPartitions()
		divide(3)
		workers.Engine = h.Engine
		meter := records.DeviceType{Org: recordedOrg, ID: "meter", Mapping: &mapping.Mapping{Events: []string{"site/{device}"}, Register: 100}}
		_, err := h.Devices.CreateDeviceType(ctx, administrator, meter)
		return err
	}))
	return h, leaders
}

// After a change of leader, consumers of NATS missed messages if they had had none yet (#3143), got some twice (#3006), or stalled (#5679).
func TestWorkersRecordOnceAcrossLeaders(t *testing.T) {
	t.Parallel()
	h, leaders := newRecordingOnLeaders(t)
	if n := leaders.Cut(); n < 3 {
		t.Fatalf("there were %d workers", n)
	}
	var batches atomic.Int64
	h.OnDigest(func(auth.OrgID, *Digest) { batches.Add(1) })
	const meters = 12
	var want []string
	for _, end := range []func() int{leaders.Cut, leaders.HandOver, leaders.Cut} {
		before := batches.Load()
		for range 20 {
			want = append(want, fmt.Sprint(len(want)))
			for i := range meters {
				h.publish(fmt.Sprint("site/", i), 1, want[len(want)-1])
			}
		}
		require.Eventually(t, time.Minute, "a batch is stored", func() bool { return batches.Load() > before })
		end() // while the other workers may be storing theirs
	}
	h.finish()
	for i := range meters {
		if got := h.values(fmt.Sprint("meter:", i)); !slices.Equal(got, want) {
			t.Errorf("meter %d has %v", i, got)
		}
	}
}

func TestWorkersMapWhileHistoryIsOff(t *testing.T) {
	t.Parallel()
	h, _ := newRecordingOnLeaders(t)
	ctx := store.ForOrg(t.Context(), string(recordedOrg))
	_, err := h.Configure(ctx, administrator, recordedOrg, Change{Enabled: new(false)})
	require.OK(t, err)
	if r, _ := h.running.Load(recordedOrg); r.(*recorder).remote == nil {
		t.Error("control reads the events")
	}
	h.publish("site/7", 1, "1")
	require.Eventually(t, time.Minute, "the device is registered", func() bool {
		_, err := store.Read(ctx, h.DB, func(tx *store.Tx) (records.Device, error) {
			return records.ReadDevice(ctx, tx, recordedOrg, "meter", "7")
		})
		return err == nil
	})
	h.finish()
	if got := h.values(""); len(got) > 0 {
		t.Errorf("recorded: %v", got)
	}
}

// The alarms overlook an outage whose end is in the future, or before its beginning.
func TestProgressOfAWorkerWithAWrongClock(t *testing.T) {
	t.Parallel()
	for _, skew := range []int64{-9000, 9000} {
		l := &workerLink{delegate: &delegate{}}
		before := time.Now().UnixMilli()
		l.noteProgress(Progress{Since: before + skew, Through: before + skew})
		if p := l.tracker.progress(); p.Since < before || max(p.Since, p.Through) > time.Now().UnixMilli() {
			t.Errorf("at %d, the progress is %+v", before, p)
		}
	}
}

func TestWorkersKeepAChannelsUnitAcrossLeaders(t *testing.T) {
	t.Parallel()
	h, leaders := newRecordingOnLeaders(t)
	h.publish("site/1", 1, `"900 W"`)
	h.acks.Wait()
	require.Eventually(t, time.Minute, "control has the unit", func() bool {
		return require.Value(h.NamedUnits(t.Context(), recordedOrg, "value", "meter:1"))["meter:1"] == "W"
	})
	leaders.Cut()
	h.publish("site/1", 1, `"1.2 kW"`)
	h.finish()
	if got := h.values("meter:1"); !slices.Equal(got, []string{"900", "1200"}) {
		t.Errorf("the readings are %v", got)
	}
}
