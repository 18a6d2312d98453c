package lastevent

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// An observedDB calls a function before each update.
type observedDB struct {
	store.DB
	before func()
}

func (db observedDB) Update(ctx context.Context, fn func(*store.Tx) error) error {
	db.before()
	return db.DB.Update(ctx, fn)
}

func startKeeping(t *testing.T) *world {
	t.Helper()
	w := start(t)
	for _, org := range []auth.OrgID{ours, theirs} {
		require.OK(t, w.Choose(t.Context(), root, org, Choice{Kept: true, Days: 1}))
	}
	require.OK(t, w.follow(t.Context()))
	return w
}

func TestWaitingEventsEndLikeStoredOnes(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *world){
		"the cache is turned off and on": func(t *testing.T, w *world) {
			require.OK(t, w.Choose(t.Context(), root, ours, Choice{Days: 1}))
			require.OK(t, w.Choose(t.Context(), root, ours, Choice{Kept: true, Days: 1}))
		},
		"another device gets the id": func(t *testing.T, w *world) {
			require.OK(t, w.Registry.Devices.DeleteDevice(t.Context(), root, ours, "t", "d"))
			_, _, err := w.Registry.Devices.CreateDevice(t.Context(), root, records.Device{Org: ours, Type: "t", ID: "d"})
			require.OK(t, err)
		},
		"the organisation is restored": func(_ *testing.T, w *world) { restoreWatcher{w.Service}.OrgChanged(ours) },
		"they are too old":             func(_ *testing.T, w *world) { w.now = w.now.AddDate(0, 0, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := startKeeping(t)
			w.now = w.now.Add(-time.Second)
			w.send(t, ours, "a", "1")
			end(t, w)
			require.OK(t, w.Write(t.Context()))
			if got := w.events(t, ours); got != "" {
				t.Errorf("events: %s", got)
			}
		})
	}
}

func TestOrganisationsShareACommit(t *testing.T) {
	t.Parallel()
	dbtest.OnlySQLite(t, "a simulated clock cannot wait for the network")
	w := startKeeping(t)
	var commits atomic.Int64
	w.DB = observedDB{w.DB, func() { commits.Add(1) }}
	for i := range 1000 {
		w.send(t, ours, "a", fmt.Sprint(i))
		w.send(t, theirs, "a", fmt.Sprint(i))
	}
	synctest.Test(t, func(t *testing.T) { require.OK(t, w.Write(t.Context())) })
	if got := w.events(t, ours); commits.Load() != 1 || got != "a=999 " {
		t.Errorf("%d commits have stored %s", commits.Load(), got)
	}
}
