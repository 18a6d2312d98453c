package lastevent

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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
		must(t, w.Choose(t.Context(), root, org, Choice{Kept: true, Days: 1}))
	}
	must(t, w.follow(t.Context()))
	return w
}

// afterCrash returns the events of a Service that has only the database.
func (w *world) afterCrash(t *testing.T) string {
	t.Helper()
	return (&world{Service: New(w.Config)}).events(t, ours)
}

func TestReadHasWaitingEventsWritten(t *testing.T) {
	t.Parallel()
	w := startKeeping(t)
	commits := 0
	w.DB = observedDB{w.DB, func() { commits++ }}
	expect := func(when, want string, wantCommits int) {
		t.Helper()
		got, stored := w.events(t, ours), w.afterCrash(t)
		if got != want || stored != want || commits != wantCommits {
			t.Errorf("%s: %q is read, and %q stored in %d commits", when, got, stored, commits)
		}
	}
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		w.send(t, ours, name, "1")
	}
	if got := w.events(t, theirs) + w.afterCrash(t); got != "" || commits > 0 {
		t.Errorf("before it is read: %q in %d commits", got, commits)
	}
	expect("at first", "b=1 c=1 d=1 e=1 f=1 ", 1)
	w.now = w.now.Add(time.Minute)
	expect("without new events", "b=1 c=1 d=1 e=1 f=1 ", 1)

	w.send(t, ours, "b", "2")
	w.broken = errors.New("the disk is full")
	expect("on a full disk", "b=1 c=1 d=1 e=1 f=1 ", 2)
	w.broken = nil
	w.now = w.now.Add(readLag - time.Millisecond)
	expect("soon after a write", "b=1 c=1 d=1 e=1 f=1 ", 2)
	w.send(t, ours, "g", "2")
	expect("a second later", "b=2 d=1 e=1 f=1 g=2 ", 3)
}

func TestWaitingEventsEndLikeStoredOnes(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *world){
		"the cache is turned off and on": func(t *testing.T, w *world) {
			must(t, w.Choose(t.Context(), root, ours, Choice{Days: 1}))
			must(t, w.Choose(t.Context(), root, ours, Choice{Kept: true, Days: 1}))
		},
		"another device gets the id": func(t *testing.T, w *world) {
			must(t, w.Registry.Devices.DeleteDevice(t.Context(), root, ours, "t", "d"))
			_, _, err := w.Registry.Devices.CreateDevice(t.Context(), root, records.Device{Org: ours, Type: "t", ID: "d"})
			must(t, err)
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
			must(t, w.Write(t.Context()))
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
	synctest.Test(t, func(t *testing.T) { must(t, w.Write(t.Context())) })
	if got := w.afterCrash(t); commits.Load() != 1 || got != "a=999 " {
		t.Errorf("%d commits have stored %s", commits.Load(), got)
	}
}
