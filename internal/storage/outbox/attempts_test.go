package outbox

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// A fixture is an outbox with the rows a1, a2, b1 and b2. The letter names a receiver, which takes one row at a time.
type fixture struct {
	*Outbox
	release chan struct{} // the receiver a hangs until it is closed
	rounds  atomic.Int64
	slowDue atomic.Bool // Due returns a second after it has read

	mu   sync.Mutex // guards sent
	sent []string
}

func newFixture(t *testing.T) *fixture {
	db := dbtest.OpenSQLite(t, t.TempDir())
	err := db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
		return store.Exec(t.Context(), tx, `CREATE TABLE sending AS
			SELECT column1 AS id, 'waiting' AS state, 0 AS attempts, 0 AS next_at, '' AS last_error, 0 AS ended_at
			FROM (VALUES ('a1'), ('a2'), ('b1'), ('b2'))`)
	})
	require.OK(t, err)
	f := &fixture{release: make(chan struct{})}
	f.Outbox = New(Config{
		DB: db, Table: "sending", Log: slog.New(slog.DiscardHandler), Now: time.Now, Pauses: []time.Duration{time.Second},
		Due: f.due, Tidy: func(context.Context, time.Time) error { return nil },
	})
	return f
}

func (f *fixture) due(ctx context.Context, now time.Time) ([]Row, error) {
	f.rounds.Add(1)
	ids, err := store.Read(ctx, f.cfg.DB, func(tx *store.Tx) ([]string, error) {
		return store.Column[string](ctx, tx, `SELECT id FROM sending WHERE `+IsDue+` ORDER BY id LIMIT 3`, now.UnixMicro())
	})
	var rows []Row
	for _, id := range ids {
		send := func(context.Context, bool) Result {
			f.mu.Lock()
			f.sent = append(f.sent, id)
			f.mu.Unlock()
			if id[0] == 'a' {
				<-f.release
			}
			return Result{}
		}
		rows = append(rows, Row{ID: id, Limits: []Limit{{Key: id[:1], Max: 1}}, Send: send})
	}
	if f.slowDue.Load() {
		time.Sleep(time.Second)
	}
	return rows, err
}

func (f *fixture) wantSent(t *testing.T, want string) {
	t.Helper()
	synctest.Wait() // never returns beside a busy loop
	f.mu.Lock()
	defer f.mu.Unlock()
	slices.Sort(f.sent)
	if got := strings.Join(f.sent, " "); got != want {
		t.Errorf("sent %q, want %q", got, want)
	}
}

func TestHangingReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		go f.Run(t.Context())
		f.wantSent(t, "a1 b1 b2")
		time.Sleep(time.Minute) // a1 is due again
		f.wantSent(t, "a1 b1 b2")

		// a1 ends after Due has read it, and before Due returns.
		f.slowDue.Store(true)
		f.Wake()
		synctest.Wait()
		f.slowDue.Store(false)
		close(f.release)
		time.Sleep(time.Second)
		f.wantSent(t, "a1 a2 b1 b2")
	})
}

func TestRunningRowIsSkipped(t *testing.T) {
	running, row := newAttempts(), Row{Org: "one", ID: "a"}
	running.admit(row)
	running.end(row, nil)
	if !running.has(row) {
		t.Error("a row starts again before it is collected")
	}
	if running.has(Row{Org: "other", ID: "a"}) {
		t.Error("another organisation's row is skipped")
	}
}

func TestRunWaitsForAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, start := newFixture(t), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		time.AfterFunc(time.Minute, func() { close(f.release) })
		f.Run(ctx)
		if took := time.Since(start); took != time.Minute {
			t.Errorf("Run returned after %v", took)
		}
	})
}

type fullDB struct{ store.DB }

func (fullDB) Update(context.Context, func(*store.Tx) error) error { return errors.New("disk full") }

func TestUnwritableStoreIsPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.cfg.DB = fullDB{f.cfg.DB}
		go f.Run(t.Context())
		time.Sleep(2 * pollEvery)
		f.wantSent(t, "")
		if n := f.rounds.Load(); n != 3 {
			t.Errorf("%d rounds, want 3", n)
		}
	})
}

func TestSendDueHonoursLimits(t *testing.T) {
	f := newFixture(t)
	close(f.release)
	for _, want := range []int{2, 2, 0} {
		if n, err := f.SendDue(t.Context()); n != want || err != nil {
			t.Errorf("got %d, %v; want %d", n, err, want)
		}
	}
}
