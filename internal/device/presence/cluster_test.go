package presence

import (
	"context"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// After a change of control, only the clients that were not retold count as disconnected.
func TestContinuedConnections(t *testing.T) {
	w, ctx := start(t), t.Context()
	w.Note(device(ours, true))
	w.Note(device(theirs, true))
	require.OK(t, w.Write(ctx))
	stays := device(ours, true)
	stays.Continued, stays.Since = true, w.now

	w.now = w.now.Add(time.Minute)
	next := w.Config
	next.Settle = func(context.Context) {}
	w.Service = New(next)
	w.Note(stays)
	require.OK(t, w.keep(ctx))
	x, err := w.State(ctx, root, ours, stays.Client)
	require.OK(t, err)
	if !x.Connected || !x.Since.Equal(stays.Since) || !x.Until.IsZero() || len(x.Log) != 1 {
		t.Errorf("the device that stayed: %+v", x)
	}
	x, err = w.State(ctx, root, theirs, "d:"+string(theirs)+":t:d")
	require.OK(t, err)
	if x.Connected {
		t.Errorf("the device that did not: %+v", x)
	}
}

// A device that has moved to another node stays online, and goes offline with its last connection.
func TestSupersededConnection(t *testing.T) {
	for _, client := range []string{"d:ours00:t:d", "its own identifier"} {
		w, ctx := start(t), t.Context()
		up, down := device(ours, true), device(ours, false)
		up.Client, down.Client = client, client
		expect := func(connected bool) {
			t.Helper()
			require.OK(t, w.Write(ctx))
			x, err := w.State(ctx, root, ours, "d:ours00:t:d")
			if err != nil || x.Connected != connected {
				t.Errorf("%s: %+v, %v", client, x, err)
			}
		}
		w.Note(up)
		w.Note(up)
		w.Supersede(down)
		expect(true)
		w.Note(down)
		expect(false)
	}
}
