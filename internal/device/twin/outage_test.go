package twin

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store"
)

func TestEngineOutage(t *testing.T) {
	w := start(t)
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1"})
	w.activate(ours)
	w.stop()
	host, client := remotetest.Away(t, w.engine)
	w.Engine = client
	w.Service = New(w.Config)
	remotetest.Run(t, w.Run)
	for n := 1; n <= 2; n++ {
		w.send(ours, "d", "e", `{"t":1}`, 1)
		host.Recover(t)
		w.becomes(ours, "d", x.logical, fmt.Sprintf(`{"count":%d,"last":[],"temperature":0}`, n))
		host.Down()
	}
	require.OK(t, w.Deactivate(t.Context(), root, ours, Target{Type: "t"}))
	host.Recover(t)
	host.Await(t, "the session ends", self(ours), func(s engine.Stats) bool { return s.Sessions == 0 })
}

func TestNoticesOutlastAnOutage(t *testing.T) {
	w := start(t)
	host, client := remotetest.Away(t, w.engine)
	f, done := &feed{s: New(Config{Engine: client, Log: w.Log}), org: ours}, make(chan error)
	go func() { done <- f.tell(t.Context(), []notice{{topic: "trigger"}}, false) }()
	host.Recover(t)
	require.OK(t, <-done)
	if got := w.heard(); len(got) != 1 {
		t.Errorf("heard %q", got)
	}
}

// After a promotion, the position may be that of events which the queue has never received.
func TestRewindCountsNewEvents(t *testing.T) {
	w := start(t)
	ctx := store.ForOrg(t.Context(), string(ours))
	require.OK(t, w.Rewind(ctx, ours, nil)) // it has no position yet
	x := w.configure(ours, Never, map[string]string{"count": "$state.count + 1"})
	w.activate(ours)
	w.send(ours, "d", "e", `{"t":1}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":1,"last":[],"temperature":0}`)
	w.stop()
	require.OK(t, w.DB.Update(ctx, func(tx *store.Tx) error { return store.Exec(ctx, tx, `UPDATE twin_position SET position = 100`) }))
	ends, err := w.engine.ConsumerEnds(ctx, ours)
	require.OK(t, err)
	w.Service = New(w.Config)
	require.OK(t, w.Rewind(ctx, ours, ends))
	c := cursor{Org: ours}
	require.OK(t, c.find(ctx, w.DB))
	if c.Opened != 1 {
		t.Errorf("the position is %d", c.Opened)
	}
	remotetest.Run(t, w.Run)
	w.send(ours, "d", "e", `{"t":1}`, 1)
	w.becomes(ours, "d", x.logical, `{"count":2,"last":[],"temperature":0}`)
}
