package accesslog

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func TestOutageAndPruning(t *testing.T) {
	ctx, dir, now := t.Context(), t.TempDir(), time.Now()
	db := dbtest.Open(t, dir)
	ring, err := keyring.Open(ctx, dir, db)
	require.OK(t, err)
	require.OK(t, db.Update(store.ForAll(ctx), func(tx *store.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO org (id, name, profile, created_at) VALUES ('abc123', '', 'plain', 1)`)
		if err != nil {
			return err
		}
		return ring.Create(ctx, tx, "abc123")
	}))
	l := New(Config{DB: db, Ring: ring, Now: func() time.Time { return now }})
	// read counts as a restarted server would, from the store alone.
	read := func() (kept, lost uint64, pruned time.Time) {
		pruned, err := New(l.Config).Read(ctx, "abc123", time.Unix(0, 0), func(e *Event) {
			lost += e.Sent
			if e.Kind == Publish {
				kept++
			}
		})
		require.OK(t, err)
		return kept, lost, pruned
	}
	const n = 20_000
	long := strings.Repeat("x", maxText)
	for range n {
		now = now.Add(time.Second)
		l.Note(Event{Kind: Publish, Who: auth.Principal{Org: "abc123"}, Since: 1, Client: long, What: long})
	}
	l.Note(Event{Kind: Publish, Who: auth.Principal{Org: "gone00"}})
	dbtest.Break(t, db, "BEFORE INSERT ON activity_segment")
	if l.Write(ctx) == nil {
		t.Fatal("the store did not fail")
	}
	dbtest.Mend(t, db)
	require.OK(t, l.Write(ctx))
	kept, lost, pruned := read()
	if kept+lost != n || lost == 0 || !pruned.IsZero() {
		t.Errorf("%d kept and %d lost of %d, pruned up to %v", kept, lost, n, pruned)
	}
	require.OK(t, l.prune(ctx, 10_000))
	if left, _, pruned := read(); left == 0 || left >= kept || pruned.IsZero() {
		t.Errorf("over the size limit: %d left, pruned up to %v", left, pruned)
	}
	now = now.Add(keep + time.Hour)
	require.OK(t, l.prune(ctx, maxStored))
	if left, _, _ := read(); left != 0 {
		t.Errorf("over the age limit: %d left", left)
	}
}

func FuzzEvents(f *testing.F) {
	f.Add((&Event{Kind: Publish, At: 1 << 50, Client: "c", What: "a/b"}).append(nil), "text")
	f.Fuzz(func(t *testing.T, b []byte, text string) {
		_ = decode("", b, func(*Event) {}) // must not panic
		got, want := Event{}, Event{Kind: Subscribe, Sent: uint64(len(b)), What: text[:min(len(text), maxText)]}
		if err := decode("", want.append(nil), func(e *Event) { got = *e }); err != nil || got != want {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}
