package presence

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// A countingDB counts commits.
type countingDB struct {
	store.DB
	commits atomic.Int64
}

func (db *countingDB) Update(ctx context.Context, fn func(*store.Tx) error) error {
	db.commits.Add(1)
	return db.DB.Update(ctx, fn)
}

// A countingWatcher counts the changes that it is told of.
type countingWatcher struct{ changes atomic.Int64 }

func (w *countingWatcher) DeviceChanged(auth.OrgID, records.DeviceName) { w.changes.Add(1) }
func (*countingWatcher) OrgChanged(auth.OrgID)                          {}

// storedReport returns what a crash would leave of the last report of "t:d".
func (w *world) storedReport(t *testing.T, org auth.OrgID) time.Time {
	t.Helper()
	const q = `SELECT COALESCE(MAX(reported_at), 0) FROM last_report WHERE org = $1`
	at, err := store.Value[int64](store.ForAll(t.Context()), w.DB, q, org)
	require.OK(t, err)
	return store.TimeOrZero(at)
}

func TestCommitsDoNotFollowTheTraffic(t *testing.T) {
	dbtest.OnlySQLite(t, "a simulated clock cannot wait for the network")
	w := start(t)
	db := &countingDB{DB: w.DB}
	w.DB, w.Now = db, time.Now
	later := time.Now().Add(time.Hour).Truncate(time.Second) // than the devices were created
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(later))
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { w.Run(ctx) })
		time.Sleep(time.Second)
		db.commits.Store(0)
		const length = 58 * time.Second
		var last time.Time
		for began := time.Now(); time.Since(began) < length; time.Sleep(10 * time.Millisecond) {
			last = time.Now()
			for _, org := range []auth.OrgID{ours, theirs} {
				w.Note(device(org, true))
				w.Reported(org, "t:d", last)
				w.Note(device(org, false))
			}
		}
		if n := db.commits.Load(); n > int64(length/writeEvery)+1 {
			t.Errorf("%d commits in %v", n, length)
		}
		time.Sleep(100 * time.Millisecond) // a write that has just begun waits for others to share its commit
		x, err := w.State(ctx, root, ours, "d:ours00:t:d")
		require.OK(t, err)
		if age := last.Sub(x.Until); age > writeEvery {
			t.Errorf("the connection is %v old", age)
		}
		if age := last.Sub(w.storedReport(t, theirs)); age > storeReportsEvery {
			t.Errorf("a crash would lose the reports of %v", age)
		}
		stop()
		running.Wait()
		require.OK(t, w.Close(t.Context()))
		x, err = w.State(t.Context(), root, ours, "d:ours00:t:d")
		require.OK(t, err)
		if !x.Until.Equal(last) || !w.storedReport(t, theirs).Equal(last) {
			t.Errorf("after a stop at %v: %v and %v", last, x.Until, w.storedReport(t, theirs))
		}
	})
}

func TestUnstoredReportsAreSeen(t *testing.T) {
	w, ctx := start(t), store.ForAll(t.Context())
	var watcher countingWatcher
	w.Watch(&watcher)
	seen := func(org auth.OrgID) bool {
		t.Helper()
		n, err := store.Read(ctx, w.DB, func(tx *store.Tx) (int, error) {
			selection, err := w.DeviceRegistry.WholeOrg(org).Select(ctx, tx, selector.Selector{Where: `last_seen > "1d ago"`})
			if err != nil {
				return 0, err
			}
			batch, err := selection.Next(ctx, tx, records.DeviceName{}, 10)
			return len(batch.Devices), err
		})
		require.OK(t, err)
		return n > 0
	}
	w.Reported(ours, "t:d", time.Now())
	w.Reported(theirs, "t:d", time.Now().Add(-time.Hour)) // an earlier device with that name
	w.announceReports()
	w.announceReports()
	if n := watcher.changes.Load(); n != 2 {
		t.Errorf("the watchers were told %d times", n)
	}
	for _, failure := range []error{errors.New("the disk is full"), nil, nil} {
		w.broken = failure
		err := w.Write(ctx)
		if (err == nil) != (failure == nil) || !seen(ours) || seen(theirs) {
			t.Errorf("after a write that returned %v: ours is seen: %v, theirs: %v", err, seen(ours), seen(theirs))
		}
	}
	if len(w.reports.byOrg) > 0 {
		t.Error("stored reports stay in memory")
	}
}
