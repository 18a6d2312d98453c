package outbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

func TestMain(m *testing.M) { os.Exit(dbtest.Main(m)) }

func TestSchedule(t *testing.T) {
	start, failure := time.Unix(1000, 0), Result{Error: "down"}
	refuse := func(*store.Tx, string) error { return errors.New("refused") }
	for name, test := range map[string]struct {
		result   Result
		deadline time.Time
		want     string // the seconds of the attempts, and the state after 20
	}{
		"success":         {want: "0 delivered"},
		"pauses run out":  {result: failure, want: "0 1 4 failed"},
		"deadline":        {result: failure, deadline: start.Add(10 * time.Second), want: "0 1 4 7 failed"},
		"final":           {result: Result{Error: "gone", Final: true}, want: "0 failed"},
		"receiver's wish": {result: Result{Error: "busy", Pause: 2 * time.Second}, want: "0 2 5 failed"},
		"not recorded":    {result: Result{Record: refuse}, want: "0 1 4 7 10 13 16 19 waiting"},
	} {
		t.Run(name, func(t *testing.T) {
			db, now := dbtest.OpenSQLite(t, t.TempDir()), start
			err := db.Update(store.ForAll(t.Context()), func(tx *store.Tx) error {
				_, err := tx.ExecContext(t.Context(), `CREATE TABLE sending AS
					SELECT 'a' AS id, 'waiting' AS state, 0 AS attempts, 0 AS next_at, '' AS last_error, 0 AS ended_at`)
				return err
			})
			require.OK(t, err)
			var got []string
			send := func(context.Context, bool) Result {
				got = append(got, fmt.Sprint(now.Sub(start).Seconds()))
				return test.result
			}
			due := func(ctx context.Context, now time.Time) (rows []Row, err error) {
				err = db.View(ctx, func(tx *store.Tx) error {
					attempts, err := store.Column[int64](ctx, tx, `SELECT attempts FROM sending WHERE `+IsDue, now.UnixMicro())
					for _, n := range attempts {
						rows = append(rows, Row{ID: "a", Attempts: n, Deadline: test.deadline, Send: send})
					}
					return err
				})
				return rows, err
			}
			o := New(Config{DB: db, Table: "sending", Now: func() time.Time { return now }, Pauses: []time.Duration{time.Second, 3 * time.Second}, Due: due})
			for range 20 {
				if _, err := o.SendDue(t.Context()); err != nil && test.result.Record == nil {
					t.Fatal(err)
				}
				now = now.Add(time.Second)
			}
			var state string
			err = db.View(store.ForAll(t.Context()), func(tx *store.Tx) error {
				return tx.QueryRowContext(t.Context(), `SELECT state FROM sending`).Scan(&state)
			})
			if all := strings.Join(append(got, state), " "); err != nil || all != test.want {
				t.Errorf("got %q, %v; want %q", all, err, test.want)
			}
		})
	}
}
