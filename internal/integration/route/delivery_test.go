package route

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const meter1 = "site/hall/m1/data"

func TestConditionAndTransformation(t *testing.T) {
	f := start(t)
	f.create("hot", Spec{From: "site/+/+/data", Where: "celsius > 80", Transform: `{"hot": celsius}`, To: "topic:alerts/{device}"})
	f.create("out", f.toReceiver("alerts/#"))
	f.send(engine.Message{Org: theirs, QoS: 1}, meter1, `{"celsius": 99}`)
	f.publish(meter1, `{"celsius": 20}`, `not JSON`, `{"celsius": 91}`)
	if s := f.await("hot", idle); s.Delivered != 1 || s.Filtered != 2 {
		t.Errorf("status %+v", s)
	}
	f.await("out", idle)
	if d := f.has(`{"hot":91}`)[0]; d.Topic != "alerts/m1" || d.ContentType != "application/json" || d.UserProperties[1][0] != idProperty {
		t.Errorf("got %+v", d)
	}
	trials, err := f.Test(t.Context(), f.owner, ours, "hot", &Sample{Payload: []byte(`{"celsius": 91}`)})
	if err != nil || trials[0].Message.Topic != "alerts/example" {
		t.Errorf("test: %+v, %v", trials, err)
	}
}

// A dead destination shows as such, and its messages wait, also across a restart and beyond their expiry.
func TestDeadDestination(t *testing.T) {
	f := start(t)
	f.status.Store(http.StatusServiceUnavailable)
	f.create("out", f.toReceiver("site/#"))
	f.publish(meter1, "1")
	if s := f.await("out", in(delivery.Retrying)); !strings.Contains(s.Error, "503") || s.Lag != 1 {
		t.Errorf("status %+v", s)
	}
	f.alerted("route.failing")
	alerts := alert.New(alert.Config{DB: f.cfg.DB, Ring: f.cfg.Ring, Access: f.cfg.Access, Log: slog.New(slog.DiscardHandler)})
	for _, subject := range []string{"route out", "route deleted"} {
		require.OK(t, alerts.Raise(t.Context(), alert.Alert{Org: ours, Rule: "route.failing", Subject: subject}))
	}
	wantOpen := func(n int) {
		t.Helper()
		require.OK(t, f.cfg.Runner.ResolveAlerts(t.Context(), alerts))
		if open, err := alerts.Alerts(t.Context(), f.owner, ours, alert.Open, "", 10); err != nil || len(open) != n {
			t.Errorf("open alerts: %v, %v; want %d", open, err, n)
		}
	}
	wantOpen(1)
	f.send(engine.Message{Org: ours, QoS: 1, Expires: time.Now().Add(-time.Second)}, meter1, "2")
	f.stop()
	f.status.Store(http.StatusOK)
	f.run(f.cfg)
	f.await("out", idle)
	f.has("1", "2")
	wantOpen(0)
}

// Twenty backlogs are not enough for the organisation's limit to refuse a device.
func TestFullBacklogRefusesNobody(t *testing.T) {
	f := start(t)
	limits := quota.Defaults().With(quota.OrgQueue, 3*minBacklogShares)
	f.limits.Store(&limits)
	f.engine.Limit(ours, limits.With(quota.OrgQueue, 1))
	f.create("out", f.toReceiver("site/#"))
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "out", true))
	f.cfg.Runner.Await(t.Context())
	f.publish(meter1, "1", "2", "3", "4", "5")
	f.await("out", func(s delivery.Status) bool { return s.Lag == 3 && s.DroppedFull == 2 })
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "out", false))
	f.await("out", idle)
	f.has("3", "4", "5")
	if s, err := f.engine.Stats(t.Context(), auth.Principal{Org: ours}); err != nil || s.Queued != 0 || s.QueuedBytes != 0 {
		t.Errorf("the engine still counts %+v, %v", s, err)
	}
}

func TestQoS0IsCountedWhenDropped(t *testing.T) {
	f := start(t)
	f.create("out", f.toReceiver("site/#"))
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "out", true))
	f.cfg.Runner.Await(t.Context())
	const n = 12
	for range n {
		f.send(engine.Message{Org: ours}, meter1, strings.Repeat("x", 1<<20))
	}
	f.await("out", func(s delivery.Status) bool { return s.DroppedQoS0 > 0 && int64(s.DroppedQoS0)+s.Lag == n })
	f.alerted("route.dropped")
	began := time.Now()
	f.stop()
	// A stop gives the buffer three seconds. It counts the rest as dropped, with the message whose write is under way.
	cutShort := time.Since(began) >= 3*time.Second
	f.run(f.cfg)
	f.await("out", func(s delivery.Status) bool {
		total := int64(s.DroppedQoS0) + s.Lag
		if cutShort {
			return total == n || total == n+1
		}
		return s.Lag > 0 && total == n
	})
}

func TestQoS0OutlastsAStop(t *testing.T) {
	f := start(t)
	f.create("out", f.toReceiver("site/#"))
	f.status.Store(http.StatusServiceUnavailable)
	f.send(engine.Message{Org: ours}, meter1, "1")
	f.await("out", func(s delivery.Status) bool { return s.State == delivery.Retrying })
	f.send(engine.Message{Org: ours}, meter1, "2")
	f.stop()
	f.send(engine.Message{Org: ours}, meter1, "3")
	f.status.Store(http.StatusOK)
	f.run(f.cfg)
	f.await("out", func(s delivery.Status) bool { return s.Delivered == 3 && s.DroppedQoS0 == 0 })
	f.has("1", "2", "3")
}

// What is dropped just before a stop is not left to a later alert.
func TestQoS0IsAlertedAtAStop(t *testing.T) {
	f := start(t)
	f.create("out", f.toReceiver("site/#"))
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "out", true))
	f.cfg.Runner.Await(t.Context())
	for range 2 {
		f.send(engine.Message{Org: ours}, meter1, strings.Repeat("x", 8<<20))
	}
	f.stop()
	if !slices.Contains(f.alerts, "route.dropped") {
		t.Errorf("alerts: %v", f.alerts)
	}
}

// One bad message holds up no other, and is delivered once the route is mended.
func TestFailedMessages(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	f.create("out", f.toReceiver("site/#"))
	require.OK(t, f.SetPaused(ctx, f.owner, ours, "out", true))
	f.publish(meter1, "1", `"poison"`, "2", `"poison"`)
	require.OK(t, f.SetPaused(ctx, f.owner, ours, "out", false))
	f.await("out", idle)
	f.has("1", "2")
	failed := f.failures(f.owner, "out")
	if len(failed) != 2 || !strings.Contains(failed[0].Reason, "400") || string(failed[0].Payload) != `"poison"` {
		t.Fatalf("failed: %+v", failed)
	}
	f.alerted("route.rejected")
	require.OK(t, f.cfg.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
		var sealed []byte
		err := tx.QueryRowContext(ctx, `SELECT sealed FROM route_failure LIMIT 1`).Scan(&sealed)
		if strings.Contains(string(sealed), meter1) {
			t.Error("the list is not sealed")
		}
		return err
	}))

	f.retry("out")
	f.await("out", func(s delivery.Status) bool { return s.Rejected == 4 && s.Failed == 2 })
	_, err := f.Discard(ctx, f.owner, ours, "out", failed[1].ID)
	require.OK(t, err)
	_, err = f.Update(ctx, f.owner, ours, "out", Change{Transform: new(`{"was": $}`)})
	require.OK(t, err)
	f.cfg.Runner.Await(ctx)
	f.retry("out")
	f.await("out", func(s delivery.Status) bool { return s.Failed == 0 })
	if d := f.has("1", "2", `{"was":"poison"}`)[2]; d.ID != failed[0].ID {
		t.Errorf("it arrived as %s, and failed as %s", d.ID, failed[0].ID)
	}
}

// A deleted route leaves nothing, also if the server stopped halfway, or its organisation went.
func TestDeletion(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	for _, name := range []string{"a", "b", "c"} {
		f.create(name, f.toReceiver("site/#"))
	}
	f.publish(meter1, `"poison"`)
	for _, name := range []string{"a", "b", "c"} {
		f.await(name, idle)
	}
	left := func(want int64) {
		t.Helper()
		f.cfg.Runner.Await(ctx)
		var rows int64
		require.OK(t, f.cfg.DB.View(store.ForAll(ctx), func(tx *store.Tx) error {
			return tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM route_failure`).Scan(&rows)
		}))
		if s, err := f.engine.Stats(ctx, auth.Principal{Org: ours}); err != nil || s.Sessions != want || rows != want {
			t.Errorf("%d sessions and %d failed messages, want %d: %v", s.Sessions, rows, want, err)
		}
	}
	require.OK(t, f.Delete(ctx, f.owner, ours, "a"))
	left(2)
	f.stop()
	require.OK(t, f.cfg.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `DELETE FROM route WHERE name = 'b'`)
		return err
	}))
	f.run(f.cfg)
	left(1)
	require.OK(t, f.registry.Orgs.SetOrgDisabled(ctx, root, ours, true))
	require.OK(t, f.registry.Orgs.DeleteOrg(ctx, root, ours))
	left(0)
}

func TestPreviewOnLiveMessages(t *testing.T) {
	f := start(t)
	done := make(chan []Trial)
	go func() {
		trials, _ := f.Preview(t.Context(), f.owner, ours, Spec{From: "site/#", Transform: "n + 1", To: "topic:out/{topic}"}, nil)
		done <- trials
	}()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			f.publish(meter1, `{"n": 1}`)
		case trials := <-done:
			if len(trials) == 0 || string(trials[0].Message.Payload) != "2" || trials[0].Message.Topic != "out/"+meter1 {
				t.Errorf("trials: %+v", trials)
			}
			return
		}
	}
}

func TestPreviewWaitsForAMessageThatPasses(t *testing.T) {
	f := start(t)
	p, err := newPlan(Spec{From: "site/#", Where: "$ > 8", To: "topic:hot"})
	require.OK(t, err)
	rights, err := f.rightsOf(t.Context(), f.owner, ours)
	require.OK(t, err)
	st := &stage{org: ours, id: "preview", plan: p}
	require.OK(t, f.prepare(t.Context(), st, rights))
	arrived := make(chan delivery.Input, 10)
	for i := range cap(arrived) {
		arrived <- delivery.Input{Topic: meter1, Payload: fmt.Append(nil, i)}
	}
	var got []string
	for _, trial := range collect(t.Context(), st, arrived) {
		got = append(got, fmt.Sprintf("%s %v", trial.Input.Payload, trial.Verdict))
	}
	if strings.Join(got, ", ") != "0 filtered, 1 filtered, 9 delivered" {
		t.Errorf("got %q", got)
	}
}
