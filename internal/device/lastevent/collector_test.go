package lastevent

import (
	"strconv"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/cluster/worklink/linktest"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

func TestEventsOutlastAChangeOfLayout(t *testing.T) {
	t.Parallel()
	for where, collectors := range map[string]int{"server": 0, "cluster": 2 + 5} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			w, ctx := start(t), t.Context()
			w.Now = time.Now
			leaders := &linktest.Leaders{Serve: linktest.Hosting(func() worklink.Worker { return NewWorker(w.Engine) })}
			if collectors > 0 {
				w.Dial = leaders.Dial
			}
			require.OK(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 1}))
			for i, event := range []string{"a", "b", "c"} {
				if i > 0 {
					require.OK(t, w.Engine.(*partition.Local).Repartition(ctx, ours, 3*i-1, engine.DeviceKey))
				}
				require.OK(t, w.follow(ctx))
				w.send(t, ours, event, "1")
				w.send(t, ours, event, "2")
			}
			if n := leaders.HandOver(); n != collectors {
				t.Errorf("%d collectors ran on leaders", n)
			}
			require.OK(t, w.Write(ctx))
			if got := w.events(t, ours); got != "a=2 b=2 c=2 " {
				t.Errorf("events: %s", got)
			}
		})
	}
}

// The device's topics stay in their partition in some of these steps, and move in others.
func TestGrowthSkipsNoEvent(t *testing.T) {
	t.Parallel()
	w, ctx := start(t), t.Context()
	leaders := &linktest.Leaders{Serve: linktest.Hosting(func() worklink.Worker { return NewWorker(w.Engine) })}
	w.Now, w.Dial = time.Now, leaders.Dial
	e := w.Engine.(*partition.Local)
	require.OK(t, e.Repartition(ctx, ours, 2, engine.DeviceKey))
	require.OK(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 1}))
	require.OK(t, w.follow(ctx))
	e.Copied = w.follow
	for count := 3; count <= 8; count++ {
		payload := strconv.Itoa(count)
		w.send(t, ours, "a", payload)
		require.OK(t, e.Repartition(ctx, ours, count, engine.DeviceKey))
		require.OK(t, w.Write(ctx))
		if got := w.events(t, ours); got != "a="+payload+" " {
			t.Errorf("when the pause for %d partitions has ended: %s", count, got)
		}
	}
	if n := leaders.HandOver(); n != 8 {
		t.Errorf("%d collectors were started for 8 partitions, so some were interrupted", n)
	}
}

func TestWaitingEventsAreNotWrittenOnceTheCacheIsOff(t *testing.T) {
	t.Parallel()
	w, ctx := start(t), t.Context()
	require.OK(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 1}))
	require.OK(t, w.follow(ctx))
	w.send(t, ours, "a", "1")
	require.OK(t, w.Choose(ctx, root, ours, Choice{Days: 1}))
	require.OK(t, w.Write(ctx))
	require.OK(t, w.Choose(ctx, root, ours, Choice{Kept: true, Days: 1}))
	if got := w.events(t, ours); got != "" {
		t.Errorf("events: %s", got)
	}
}
