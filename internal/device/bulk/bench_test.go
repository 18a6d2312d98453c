package bulk

import (
	"cmp"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// BenchmarkSearch reports the slowest of all kinds of search among a million devices of a
// hundred types, half of them connected.
func BenchmarkSearch(b *testing.B) {
	w, ctx := newWorld(b, 1), b.Context()
	const numbers = ` WITH RECURSIVE c(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM c WHERE i < 999999) `
	for _, q := range []string{
		`INSERT INTO device_type (org, id, class, description, created_at)` + numbers + `SELECT $1, 't' || i, 'Device', '', 1 FROM c LIMIT 100`,
		`INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at)` + numbers +
			`SELECT $1, 't' || (i / 10000), 'n' || (1000000 + i), 'u' || i, 'Device', ` + dbtest.Blob("00") + `, 1, i FROM c`,
		`INSERT INTO client_state (org, client, kind, type, device, uid, connected, connected_at, disconnected_at, cause, reason, protocol, address, log)
			SELECT org, 'd:' || org || ':' || type || ':' || id, 1, type, id, uid, created_at % 2 = 0, 1, 1, '', '', '', '', '' FROM device WHERE org = $1`,
	} {
		require.OK(b, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			_, err := tx.ExecContext(ctx, q, ours)
			return err
		}))
	}
	took := map[Filter]time.Duration{}
	for b.Loop() {
		for _, state := range []string{"", Connected, Away, Disabled} {
			for _, prefix := range []string{"", "n", "n19999", "zzz"} {
				for _, typ := range []string{"", "t99"} {
					f, began := Filter{Type: typ, Prefix: prefix, State: state}, time.Now()
					rows, _, err := w.Find(ctx, root, ours, f, iam.Page{})
					took[f] += time.Since(began)
					if err != nil || (len(rows) == 0) != (prefix == "zzz" || state == Disabled) {
						b.Fatalf("%+v: %d devices, %v", f, len(rows), err)
					}
				}
			}
		}
	}
	slowest := slices.MaxFunc(slices.Collect(maps.Keys(took)), func(f, g Filter) int { return cmp.Compare(took[f], took[g]) })
	b.Logf("slowest: %+v", slowest)
	b.ReportMetric(took[slowest].Seconds()*1000/float64(b.N), "slowest-ms")
}
