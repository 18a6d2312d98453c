package backup

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const readingsPerDay = 2880

var meters = flag.Int("meters", 6, "channels of TestIncrementalHistoryRestoresWholeInBulk")

func meter(i int) tsdb.Name { return tsdb.Name{Source: fmt.Sprint("pump:", i), Channel: "flow"} }

// recordDay adds a day of readings that do not compress, and flushes them.
func (in *installation) recordDay(org auth.OrgID, start time.Time, random *rand.Rand) {
	var batch []tsdb.Reading
	for i := range *meters * readingsPerDay {
		at := start.Add(time.Duration(i / *meters) * 24 * time.Hour / readingsPerDay)
		batch = append(batch, tsdb.Reading{Name: meter(i % *meters), Time: at.UnixMilli(), Value: random.Float64()})
	}
	_, err := in.Series.Append(in.t.Context(), org, batch, nil)
	require.OK(in.t, err)
	require.OK(in.t, in.Series.Flush(in.t.Context(), org))
}

func (in *installation) countReadings(org auth.OrgID) (n int) {
	for i := range *meters {
		_, err := in.Series.Read(in.t.Context(), org, meter(i), func(v tsdb.View) error {
			return v.Readings(0, math.MaxInt64, func(points []tsdb.Point) error { n += len(points); return nil })
		})
		require.OK(in.t, err)
	}
	return n
}

func TestIncrementalHistoryRestoresWholeInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace, testtier.Slow)
	const days = 100
	in, random := newInstallation(t), rand.New(rand.NewPCG(1, 1))
	org := in.newOrg("water")
	dayOf := func(n int) time.Time { return time.Date(2026, 1, 1+n, 0, 0, 0, 0, time.UTC) }
	for n := range days {
		in.recordDay(org, dayOf(n), random)
	}
	start := time.Now()
	in.backUp()
	full := time.Since(start)
	if cached := len(in.chunks[orgStream{org, streamHistory}]); cached < 2 {
		t.Fatalf("the next backup can skip %d chunks", cached)
	}

	in.recordDay(org, dayOf(days), random)
	start = time.Now()
	in.backUp()
	t.Logf("the full backup took %v, and that of one more day %v", full, time.Since(start))
	in.recordDay(org, dayOf(20).Add(time.Second), random) // between those that are there
	in.backUp()
	chunks, err := filepath.Glob(filepath.Join(in.place.Address, "data", string(org), "*"))
	require.OK(t, err)
	if len(chunks) < 6 {
		t.Fatalf("the place has %d chunks", len(chunks))
	}
	for i := 0; i < len(chunks); i += 3 { // what the place has lost is read again
		require.OK(t, os.Remove(chunks[i]))
	}
	in.backUp()

	in.recordDay(org, dayOf(days+1), random)
	require.OK(t, in.finish(in.RestoreOrg(t.Context(), in.admin, in.restoreOf(org))))
	if got, want := in.countReadings(org), (days+2)**meters*readingsPerDay; got != want {
		t.Errorf("%d readings were restored, want %d", got, want)
	}
}
