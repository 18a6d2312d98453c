package tsdb

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const someDay = 20_000 * day

// add appends readings of celsius for the organisation "a".
func add(t *testing.T, s *Store, readings ...Reading) []Outcome {
	t.Helper()
	for i := range readings {
		readings[i].Name = celsius
	}
	outcomes, err := s.Append(t.Context(), "a", readings, nil)
	require.OK(t, err)
	return outcomes
}

// crash returns the store as it opens after a power cut.
func crash(t *testing.T, fs *vfs.MemFS) (*Store, *vfs.MemFS) {
	t.Helper()
	fs = fs.CrashClone(vfs.CrashCloneCfg{})
	return open(t, fs), fs
}

// checkBytes compares the count for the quota with the blocks of celsius, which must be flushed.
func checkBytes(t *testing.T, s *Store) {
	t.Helper()
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: key("a", keyBlock), UpperBound: key("a", keyEnd)})
	require.OK(t, err)
	want := (&channel{Name: celsius}).size()
	for it.First(); it.Valid(); it.Next() {
		want += int64(len(it.Key()) + len(it.Value()))
	}
	require.OK(t, it.Close())
	if got, err := s.Bytes(t.Context(), "a"); got != want || err != nil {
		t.Errorf("%d bytes are counted, and %d are stored; %v", got, want, err)
	}
}

// As in RedisTimeSeries #492 and thingsboard #5714, which lose readings of one millisecond.
func TestBurstKeepsEveryReadingInOrder(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	var want []float64
	for round := range 6 {
		batch := make([]Reading, 3000)
		for i := range batch {
			batch[i] = Reading{Time: someDay + int64(round/4), Value: float64(len(want) / 2), Arrival: true, Arrived: someDay}
			want = append(want, batch[i].Value)
		}
		add(t, s, batch...)
		if round%3 == 0 {
			require.OK(t, s.Flush(t.Context(), "a"))
		}
		s, fs = crash(t, fs)
	}
	var got []float64
	for _, p := range read(t, s, "a", 0) {
		got = append(got, p.Sum)
		if p.Time > someDay+1 {
			t.Fatalf("a reading was moved by %d ms", p.Time-someDay)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%d of %d readings are stored, or they are out of order", len(got), len(want))
	}

	snapshot, err := s.Snapshot()
	require.OK(t, err)
	restored := open(t, vfs.NewMem())
	require.OK(t, restored.Import(t.Context(), "a", snapshot.Export("a")))
	require.OK(t, snapshot.Close())
	if !slices.Equal(read(t, restored, "a", 0), read(t, s, "a", 0)) {
		t.Error("a backup has other readings")
	}
}

func TestStuckClock(t *testing.T) {
	s := open(t, vfs.NewMem())
	batch := make([]Reading, MaxPerTime)
	for i := range batch {
		batch[i] = Reading{Time: someDay, Value: float64(i)}
	}
	add(t, s, batch...)
	require.OK(t, s.Flush(t.Context(), "a"))
	got := add(t, s, Reading{Time: someDay, Value: -1}, Reading{Time: someDay, Value: -2, Arrived: someDay + hour}, Reading{Time: someDay})
	all := read(t, s, "a", 0)
	if !slices.Equal(got, []Outcome{Crowded, Moved, Returned}) || len(all) != MaxPerTime+1 || all[MaxPerTime] != pointOf(someDay+hour, -2, "") {
		t.Errorf("outcomes %v; %d readings, the last %v", got, len(all), all[len(all)-1])
	}
}

func TestImportAgainAfterExpiry(t *testing.T) {
	for name, age := range map[string]int64{"minutes": 3, "hours": 5, "days": 7} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			s := open(t, fs)
			expire := func() {
				require.OK(t, s.Expire(t.Context(), "a", Retention{2, 4, 6, 8}, time.UnixMilli(someDay+age*day)))
			}
			expire()
			file := []Reading{{Time: someDay, Value: 10}, {Time: someDay + 10_000, Value: 20}}
			add(t, s, file[1])
			require.OK(t, s.Flush(t.Context(), "a"))
			if got := add(t, s, file...); !slices.Equal(got, []Outcome{Stored, Repeated}) {
				t.Errorf("before expiry: %v", got)
			}
			expire()
			add(t, s, Reading{Time: someDay + age*day}) // and syncs
			s, _ = crash(t, fs)
			file = append(file, Reading{Time: someDay + 20_000, Value: 90})
			if got := add(t, s, file...); !slices.Equal(got, []Outcome{Aggregated, Aggregated, Stored}) {
				t.Errorf("after expiry: %v", got)
			}
			expire()
			add(t, s, file...)
			if got := read(t, s, "a", day)[0]; got.Count != 3 || got.Mean() != 40 {
				t.Errorf("the day has %+v", got)
			}
		})
	}
}

func live(t *testing.T, s *Store) (last Reading) {
	t.Helper()
	_, err := s.Read(t.Context(), "a", celsius, func(v View) (err error) {
		last, _, err = v.Live()
		return err
	})
	require.OK(t, err)
	return last
}

func TestLiveIsTheLastEvent(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	add(t, s, Reading{Time: someDay, Value: 1})
	if got := live(t, s); got.Arrived != 0 {
		t.Errorf("an imported reading is live: %+v", got)
	}
	for i := range int64(4) {
		want := Reading{Name: celsius, Time: someDay - 5, Nanos: 7, Text: "ON", Arrived: someDay + i} // a repeat counts too
		add(t, s, want, Reading{Time: someDay + hour + i, Value: 2})
		if i%2 == 1 {
			require.OK(t, s.Flush(t.Context(), "a"))
		}
		s, fs = crash(t, fs)
		if got := live(t, s); got != want {
			t.Errorf("round %d: %+v", i, got)
		}
	}
}

func TestQuota(t *testing.T) {
	s := open(t, vfs.NewMem())
	s.options.Quota = func(_ context.Context, org auth.OrgID) (int64, error) { return 1000 * int64(len(org)), nil }
	batch := make([]Reading, 1000)
	for i := range batch {
		batch[i] = Reading{Time: someDay + int64(i), Value: float64(i), Arrived: someDay}
	}
	outcomes := add(t, s, batch...)
	kept := slices.Index(outcomes, OverQuota)
	if kept < 100 || len(read(t, s, "a", 0)) != kept || slices.ContainsFunc(outcomes[kept:], Outcome.Kept) {
		t.Fatalf("%d readings were kept", kept)
	}
	if got := add(t, s, batch[0], batch[999]); !slices.Equal(got, []Outcome{Repeated, OverQuota}) || live(t, s).Value != 999 {
		t.Errorf("at the quota: %v, and the live reading is %+v", got, live(t, s))
	}
	if other, err := s.Append(t.Context(), "b", batch[:1], nil); err != nil || other[0] != Stored {
		t.Errorf("another organisation: %v, %v", other, err)
	}
	require.OK(t, s.Delete(t.Context(), "a", celsius))
	if got := add(t, s, batch[999]); got[0] != Stored {
		t.Errorf("after a delete: %v", got)
	}
}

func TestQueryAllocatesLittleBeforeFlush(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	fs := vfs.NewCrashableMem()
	s := open(t, fs)
	batch := make([]Reading, 10_000)
	for round := range int64(50) {
		for i := range batch {
			batch[i] = Reading{Time: someDay + (round*10_000+int64(i))*1000, Value: float64(i % 97)}
		}
		add(t, s, batch...)
	}
	restarted, _ := crash(t, fs)
	for _, s := range []*Store{s, restarted} {
		live(t, s) // loads the organisation
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		days := read(t, s, "a", day)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; used > 8<<20 || countOf(days) != 500_000 || s.Unflushed() == 0 {
			t.Errorf("a query of %d readings allocated %d bytes; they take 32 MB", countOf(days), used)
		}
	}
}

func TestExpiryOfASlowSensorFreesSpace(t *testing.T) {
	s := open(t, vfs.NewMem())
	var batch []Reading
	for i, p := range sensor(rand.New(rand.NewPCG(1, 1)), 20_000) {
		batch = append(batch, Reading{Time: someDay + int64(i)*5*minute + p.Time%20, Value: p.Sum})
	}
	add(t, s, batch...)
	want := read(t, s, "a", minute)
	before, err := s.Bytes(t.Context(), "a")
	require.OK(t, err)
	require.OK(t, s.Expire(t.Context(), "a", Retention{1, 400, 400, 400}, time.UnixMilli(someDay+100*day)))
	after, err := s.Bytes(t.Context(), "a")
	require.OK(t, err)
	if after >= before || !slices.Equal(read(t, s, "a", minute), want) {
		t.Errorf("%d bytes became %d, or the minutes differ", before, after)
	}
}

// The store guesses that a source's channels come in the order of its last event.
func TestEventsChangeTheirChannels(t *testing.T) {
	s := open(t, vfs.NewMem())
	random := rand.New(rand.NewPCG(3, 3))
	want := map[Name][]float64{}
	for round := range int64(300) {
		var batch []Reading
		for _, source := range []string{"t:a", "t:b"} {
			channels := []string{"x", "y", "z"}[random.IntN(2):]
			if random.IntN(4) == 0 {
				slices.Reverse(channels)
			}
			for _, channel := range channels {
				r := Reading{Name: Name{source, channel}, Time: day + round, Value: float64(random.IntN(1000))}
				batch = append(batch, r)
				want[r.Name] = append(want[r.Name], r.Value)
			}
		}
		_, err := s.Append(t.Context(), "a", batch, nil)
		require.OK(t, err)
		if round%70 == 69 {
			gone := Name{"t:a", "z"}
			require.OK(t, s.Delete(t.Context(), "a", gone))
			delete(want, gone)
		}
	}
	for name, values := range want {
		var got []float64
		_, err := s.Read(t.Context(), "a", name, func(v View) error {
			return v.Readings(0, endOfTime, func(points []Point) error {
				for _, p := range points {
					got = append(got, p.Sum)
				}
				return nil
			})
		})
		require.OK(t, err)
		if !slices.Equal(got, values) {
			t.Errorf("%v has %d readings, which differ from the %d that were sent", name, len(got), len(values))
		}
	}
}

// A flush leaves a block alone if new readings follow it and do not fit. Late ones still go into it.
func TestFlushesOfAnySize(t *testing.T) {
	s := open(t, vfs.NewMem())
	want, next := model{}, 100*day
	for _, n := range []int64{600, 600, 100, 2000, 1, blockPoints} {
		batch := []Reading{{Name: celsius, Time: next - 5, Value: 7}}[:n%2] // late
		for range n {
			next += 10
			batch = append(batch, Reading{Name: celsius, Time: next, Value: float64(next % 97)})
		}
		for _, r := range batch {
			want.add(r)
		}
		_, err := s.Append(t.Context(), "a", batch, nil)
		require.OK(t, err)
		require.OK(t, s.Flush(t.Context(), "a"))
		if got := read(t, s, "a", 0); !slices.Equal(got, want.points()) {
			t.Fatalf("after %d more there are %d readings, want %d", n, len(got), len(want))
		}
		if got := countOf(read(t, s, "a", hour)); got != int64(len(want)) {
			t.Fatalf("after %d more the hours count %d readings, want %d", n, got, len(want))
		}
	}
}

func TestFlushAtGrowsWithTheChannels(t *testing.T) {
	s := open(t, vfs.NewMem())
	if got := s.FlushAt(); got != minFlushAt {
		t.Errorf("an empty store flushes at %d bytes", got)
	}
	batch := make([]Reading, MaxFlushAt/flushAtPerChannel+1)
	for i := range batch {
		batch[i] = Reading{Name: Name{fmt.Sprint("t:", i), "c"}, Time: day}
	}
	_, err := s.Append(t.Context(), "a", batch, nil)
	require.OK(t, err)
	if got := s.FlushAt(); got != MaxFlushAt {
		t.Errorf("with %d channels the store flushes at %d bytes", len(batch), got)
	}
}
