package inventory

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// insertFleet stores described devices. Half of them are connected, and the others have left.
func (w *world) insertFleet(size int) {
	ctx := w.t.Context()
	for _, statement := range []string{
		`INSERT INTO device (org, type, id, uid, class, token_hash, token_version, created_at, info)
			WITH RECURSIVE c(i) AS (SELECT 1000000 UNION ALL SELECT i + 1 FROM c WHERE i < ` + fmt.Sprint(999_999+size) + `)
			SELECT $1, 't', 'cold-' || i, 'u' || i, 'Device', ` + dbtest.Blob("00") + `, 1, i,
				'{"serialNumber":"SN' || (i * 7) || '","description":"Dairy cold room","fwVersion":"2.' || (i % 12) ||
				'.0","descriptiveLocation":"Bremen, Hall ' || (i % 500) || '"}' FROM c`,
		`INSERT INTO client_state (org, client, kind, type, device, uid, connected, connected_at, disconnected_at, cause, reason, protocol, address, log)
			SELECT org, 'd:' || org || ':' || type || ':' || id, 1, type, id, uid, created_at % 2 = 0, 1, created_at, '', '', '', '', ''
			FROM device WHERE org = $1`,
	} {
		require.OK(w.t, w.DB.Update(store.ForAll(ctx), func(tx *store.Tx) error {
			_, err := tx.ExecContext(ctx, statement, ours)
			return err
		}))
	}
}

// BenchmarkCountByLastSeen counts among 100,000 devices. Each count has another condition, so that no cache answers it.
func BenchmarkCountByLastSeen(b *testing.B) {
	w, ctx := newWorld(b), b.Context()
	w.insertFleet(100_000)
	w.Presence.Reported(ours, "t:cold-1000001", time.Now())
	_, err := w.Count(ctx, root, ours, Filter{})
	require.OK(b, err)
	hours := 0
	for b.Loop() {
		hours++
		counts, err := w.Count(ctx, root, ours, Filter{Where: fmt.Sprintf(`last_seen < "%dh ago"`, hours)})
		if err != nil || counts.Total != 49_999 {
			b.Fatalf("%d devices, %v", counts.Total, err)
		}
	}
}

// BenchmarkMillion measures a page of 50 among a million described devices, half of them
// connected and a thousand in alarm. It logs the time and the memory of the first reading.
func BenchmarkMillion(b *testing.B) {
	w, ctx := newWorld(b), b.Context()
	w.insertFleet(1_000_000)
	for i := range 1000 {
		w.alarms = w.alarms.With([]string{fmt.Sprint("t:cold-", 1_000_000+i*997, " warm")}, nil)
	}
	before, start := heapSize(), time.Now()
	_, err := w.Count(ctx, root, ours, Filter{})
	require.OK(b, err)
	b.Logf("first reading: %v and %d MB", time.Since(start).Round(100*time.Millisecond), (heapSize()-before)/1e6)

	for _, c := range []struct{ name, search, state, sort string }{
		{name: "all"},
		{name: "serial", search: "sn8641969"},
		{name: "nothing", search: "hamburg"},
		{name: "common", search: "bremen"},
		{name: "words", search: `dairy bremen "hall 42"`},
		{name: "alarm", state: InAlarm},
		{name: "last_seen", state: Offline, sort: "-last_seen"},
		{name: "firmware", sort: "-firmware"},
	} {
		q := Query{Filter: Filter{Search: c.search, State: c.state}, Sort: c.sort, Page: iam.Page{Limit: 50}}
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				found, err := w.Find(ctx, root, ours, q)
				if err != nil || (len(found.Rows) == 0) != (c.name == "nothing") {
					b.Fatalf("%d devices, %v", len(found.Rows), err)
				}
			}
		})
	}
	b.Run("1000_changes", func(b *testing.B) {
		for b.Loop() {
			for i := range 1000 {
				w.DeviceChanged(ours, records.DeviceName{Type: "t", ID: fmt.Sprint("cold-", 1_000_000+i*997)})
			}
			require.OK(b, w.catalog(ours).update(ctx))
		}
	})
}

func heapSize() uint64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}
