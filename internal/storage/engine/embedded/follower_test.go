package embedded_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/enginetest"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// followed is a replica whose every engine begins with what a Follower has made of the batches of the one before.
type followed struct {
	db       *pebble.DB
	follower *embedded.Follower
	leader   *embedded.Engine
	loaded   atomic.Uint64
	reloads  int // that the test expects

	mu      sync.Mutex // guards what follows, and changes of db
	deposed bool
	written uint32 // records
	log     bytes.Buffer
}

func newFollowed(t *testing.T) *followed {
	o := embedded.StoreOptions(1 << 20)
	o.FS, o.DisableWAL, o.Logger = vfs.NewMem(), true, embedded.PebbleLogger{}
	db, err := pebble.Open("data", o)
	require.OK(t, err)
	f := &followed{db: db}
	f.follower = embedded.NewFollower(db, slog.New(slog.NewTextHandler(&f.log, nil)))
	t.Cleanup(func() {
		f.Close(t)
		f.follower.Reset()
		require.OK(t, db.Close())
		if log := f.log.String(); strings.Count(log, "\n") != f.reloads {
			t.Errorf("want %d reloads, but the log is:\n%s", f.reloads, log)
		}
	})
	return f
}

func followedStore(t *testing.T) enginetest.Store { return newFollowed(t) }

func (f *followed) DB() *pebble.DB { return f.db }

func (f *followed) Commit(b *pebble.Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.deposed {
		return errors.New("deposed")
	}
	var received pebble.Batch
	if err := received.SetRepr(bytes.Clone(b.Repr())); err != nil {
		return err
	}
	if err := b.Commit(pebble.NoSync); err != nil {
		return err
	}
	f.written += received.Count()
	f.follower.Applied(&received)
	return nil
}

// compare checks that the Follower has what a new one loads.
func (f *followed) compare(t *testing.T) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	fresh := embedded.NewFollower(f.db, slog.New(slog.DiscardHandler))
	defer fresh.Reset()
	want, err := fresh.Describe()
	require.OK(t, err)
	got, err := f.follower.Describe()
	require.OK(t, err)
	if !slices.Equal(got, want) {
		t.Errorf("the follower has\n%s\nand the store\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (f *followed) Open(t *testing.T) engine.Engine { return f.elect(t, false) }

func (f *followed) elect(t *testing.T, resuming bool) *partition.Engine {
	t.Helper()
	f.Close(t)
	f.deposed = false
	o := options(vfs.NewMem())
	o.Replica, o.Follower, o.Loaded, o.Resuming = f, f.follower, &f.loaded, resuming
	e, err := embedded.Open(context.Background(), o)
	require.OK(t, err)
	f.leader = e
	return partition.New(e)
}

func (f *followed) Close(t *testing.T) {
	t.Helper()
	if f.leader != nil {
		if err := f.leader.Close(); err != nil && !f.deposed {
			t.Errorf("close: %v", err)
		}
		f.leader = nil
	}
	f.compare(t)
}

func (f *followed) Crash(t *testing.T) {
	t.Helper()
	f.mu.Lock()
	f.deposed = true
	f.mu.Unlock()
	f.Close(t)
}

// connect gives a fleet persistent sessions, each with a will and a subscription of its own.
func (f *followed) connect(t *testing.T, devices int) {
	t.Helper()
	for n := range devices {
		will := &engine.Will{Message: *msg(t, "gone", "", 1)}
		found, err := f.leader.Claim(t.Context(), engine.Claim{ID: id(fmt.Sprint(n)), Expiry: time.Hour, Sink: &quiet{}, Will: will})
		require.OK(t, err)
		subscribe(t, found.Session, fmt.Sprint("site/", n, "/t"), 1)
	}
}

// In peers, followers have kept what a purge or an acknowledgement had removed (nats-server 8102 and 3970), and
// subscriptions or places in a queue were lost with the leader (nats-server 3143, emqx 2032, vernemq 1840).
func TestContractAfterFollowing(t *testing.T) { enginetest.Test(t, followedStore) }

func TestRandomAfterFollowing(t *testing.T) {
	seeds := []uint64{11, 12, 13, 14}
	enginetest.TestRandom(t, followedStore, seeds, 400)
}

// A new leader that reads everything takes minutes in a large group (fluss 1456).
func TestChangeOfLeaderDoesNotGrow(t *testing.T) {
	for _, end := range []func(*followed, *testing.T){(*followed).Crash, (*followed).Close} {
		work := func(devices int) string {
			f := newFollowed(t)
			f.Open(t)
			f.connect(t, devices)
			f.written = 0
			end(f, t)
			f.elect(t, true)
			if found := f.leader.Matching(msg(t, "site/7/t", "", 1)); len(found) != 1 {
				t.Errorf("the subscribers are %v", found)
			}
			f.Close(t)
			return fmt.Sprintf("%d records read and %d written", f.loaded.Load(), f.written)
		}
		if small, large := work(10), work(1000); small != large {
			t.Errorf("%s for 10 devices, but %s for 1,000", small, large)
		}
	}
}

func TestConnectedSessionExpiresFromTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollowed(t)
		f.Open(t)
		f.connect(t, 1)
		time.Sleep(2 * time.Hour)
		f.Crash(t)
		f.Open(t)
		for _, want := range []int{1, 0} {
			time.Sleep(40 * time.Minute)
			if found := f.leader.Matching(msg(t, "site/0/t", "", 1)); len(found) != want {
				t.Errorf("at %v, the sessions are %v", time.Now(), found)
			}
		}
	})
}

func TestFollowerThroughNewLayouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollowed(t)
		e := f.elect(t, false)
		f.connect(t, 40)
		for _, partitions := range []int{3, 6, 20} {
			require.OK(t, e.Repartition(t.Context(), "a", partitions, "site/{key}/#"))
			f.Crash(t)
			e = f.elect(t, false)
			stats, err := e.Stats(t.Context(), auth.Principal{Org: "a"})
			if err != nil || stats.Persistent != 40 || stats.Subscriptions != 40 {
				t.Errorf("with %d partitions: %+v, %v", partitions, stats, err)
			}
		}
	})
}

func TestFollowerThroughAnImport(t *testing.T) {
	f := newFollowed(t)
	f.reloads = 1
	f.Open(t)
	f.connect(t, 5)
	require.OK(t, publishWait(f.leader, msg(t, "site/1/t", "queued", 1)))
	backup, resume, err := f.leader.Snapshot()
	require.OK(t, err)
	resume()
	f.connect(t, 8)
	records := backup.Export(t.Context(), "a")
	require.OK(t, f.leader.Import(t.Context(), "a", records, func() error { return nil }))
	require.OK(t, backup.Close())
	f.Crash(t)
	f.loaded.Store(0)
	stats, err := f.Open(t).Stats(t.Context(), auth.Principal{Org: "a"})
	if err != nil || stats.Persistent != 5 || stats.Queued != 1 || f.loaded.Load() != 0 {
		t.Errorf("%+v, %v, after reading %d records", stats, err, f.loaded.Load())
	}
}
