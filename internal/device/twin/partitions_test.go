package twin

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/cluster/worklink/linktest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// drained waits until no event is queued.
func (w *world) drained() {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; w.settle() {
		s, err := w.engine.Stats(w.t.Context(), self(ours))
		require.OK(w.t, err)
		if s.Queued == 0 {
			return
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("the sessions stay at %+v", s)
		}
	}
}

func TestEventsCountOnceInPartitions(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"server", "cluster"} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			countInPartitions(t, where == "cluster")
		})
	}
}

func countInPartitions(t *testing.T, inCluster bool) {
	w, ctx := start(t), t.Context()
	leaders := &linktest.Leaders{Serve: linktest.Hosting(func() worklink.Worker { return New(Config{Engine: w.engine, Log: w.Log}).NewWorker() })}
	if inCluster {
		w.dial = leaders.Dial
	}
	ids := strings.Fields("m0 m1 m2 m3 m4 m5 m6 m7")
	for _, id := range ids {
		_, _, err := w.Registry.Devices.CreateDevice(ctx, root, records.Device{Org: ours, Type: "t", ID: id})
		require.OK(t, err)
	}
	x := w.configure(ours, OnEvent, map[string]string{"count": "$state.count * 10 + $event.t * $instance.metadata.add"})
	w.activate(ours)
	w.supervisor.Await(ctx)
	send := func(digit int) {
		for _, id := range ids {
			w.send(ours, id, "e", fmt.Sprintf(`{"t":%d}`, digit), 1)
		}
	}
	counted := func(digits string) {
		t.Helper()
		w.drained()
		for _, id := range ids {
			w.becomes(ours, id, x.logical, `{"count":`+digits+`,"last":[],"temperature":0}`)
		}
	}
	w.stop()
	send(1)
	require.OK(t, w.engine.Repartition(ctx, ours, 2, engine.DeviceKey))
	send(2)
	w.close()
	w.open()
	counted("12")
	if told := len(w.heard()); told < 4*len(ids) { // under the interface's id and its alias
		t.Errorf("%d notices", told)
	}
	send(3)
	if n := leaders.Cut(); inCluster && n < 2 {
		t.Errorf("%d workers ran on leaders", n)
	}
	send(4)
	require.OK(t, w.engine.Repartition(ctx, ours, 3, engine.DeviceKey))
	send(5)
	leaders.HandOver()
	counted("12345")

	// The sessions end, and the offsets of the next ones start over.
	w.stop()
	require.OK(t, w.engine.Drop(ctx, self(ours)))
	w.close()
	w.open()
	w.supervisor.Await(ctx)
	send(6)
	counted("123456")
}

func TestLeaderDoesNotUndoAReset(t *testing.T) {
	w, ctx := start(t), t.Context()
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1"})
	w.activate(ours)
	w.supervisor.Await(ctx)
	w.send(ours, "d", "e", `{}`, 1)
	w.drained()
	at, err := w.openCursor(ctx, cursor{Org: ours, Restored: w.Restored(ours)}, false)
	require.OK(t, err)
	p := &ledger{s: w.Service}
	p.cursor.Store(&at)
	rows, err := p.load(ctx, lotQuery{Devices: [][2]string{{"t", "d"}}})
	require.OK(t, err)
	_, err = w.Reset(ctx, root, ours, "t", "d", x.logical)
	require.OK(t, err)
	d := rows.Devices[0]
	committed, err := p.commit(ctx, lotChange{States: []changedState{{d.States[0], d.Made, d.States[0].Event}}})
	if committed || err != nil {
		t.Errorf("committed: %v, %v", committed, err)
	}
}

// A position ahead of its queue would have new events pass uncounted (nats-io/nats-server#5412).
func TestLotFromBeforeARestoreIsRefused(t *testing.T) {
	t.Parallel()
	w, ctx := start(t), t.Context()
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1"})
	w.activate(ours)
	w.supervisor.Await(ctx)
	at, err := w.openCursor(ctx, cursor{Org: ours, Restored: w.Restored(ours)}, false)
	require.OK(t, err)
	late := &ledger{s: w.Service}
	late.cursor.Store(&at)
	w.restores.Add(1)
	if _, err := late.commit(ctx, lotChange{To: 100}); !errors.Is(err, engine.ErrLost) {
		t.Fatalf("the commit returned %v", err)
	}
	w.send(ours, "d", "e", `{}`, 1)
	w.drained()
	w.becomes(ours, "d", x.logical, `{"count":1,"last":[],"temperature":0}`)
}
