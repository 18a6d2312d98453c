package tsdb

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
)

// BenchmarkFleet stores the events of 5,000 devices with 20 channels each, and flushes when that is due.
func BenchmarkFleet(b *testing.B) {
	const devices, channels, eventsPerBatch = 5000, 20, 500
	names := make([]Name, devices*channels)
	for i := range names {
		names[i] = Name{fmt.Sprint("sensor:", i/channels), fmt.Sprint("c", i%channels)}
	}
	s := open(b, vfs.NewMem())
	random := rand.New(rand.NewPCG(1, 1))
	order := random.Perm(devices)
	var batch []Reading
	events := 0
	for b.Loop() {
		batch = batch[:0]
		for range eventsPerBatch {
			at := 100*day + int64(events/devices)*10_000 + random.Int64N(20)
			first := order[events%devices] * channels
			for k, name := range names[first : first+channels] {
				name.Channel = names[k].Channel // as the parser shares them
				batch = append(batch, Reading{Name: name, Time: at, Arrived: at, Value: float64(200+random.IntN(5)) / 10})
			}
			events++
		}
		_, err := s.Append(b.Context(), "a", batch, nil)
		require.OK(b, err)
		if s.Unflushed() > s.FlushAt() {
			require.OK(b, s.Flush(b.Context(), "a"))
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(events*channels), "ns/reading")
}

// BenchmarkLatest sums the latest values of 100,000 devices, each of which has one unflushed reading.
func BenchmarkLatest(b *testing.B) {
	s := open(b, vfs.NewMem())
	batch := make([]Reading, 100_000)
	for round := range int64(2) {
		require.OK(b, s.Flush(b.Context(), "a"))
		for i := range batch {
			at := someDay + round*minute
			batch[i] = Reading{Name: Name{fmt.Sprint("meter:", i), "kw"}, Time: at, Arrived: at, Value: 1.5}
		}
		_, err := s.Append(b.Context(), "a", batch, nil)
		require.OK(b, err)
	}
	var sum float64
	for b.Loop() {
		require.OK(b, s.Latest(b.Context(), "a", "kw", func(some []Latest) error {
			for i := range some {
				sum += some[i].Last.Sum
			}
			return nil
		}))
	}
}
