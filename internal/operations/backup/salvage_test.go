package backup

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	historyOrg    = "abc123"
	batchReadings = 1000
)

var historyChannels = []tsdb.Name{{Source: "sensor:s1", Channel: "celsius"}, {Source: "sensor:s1", Channel: "hum"}, {Source: "sensor:s2", Channel: "celsius"}}

// noSeal leaves records as they are.
type noSeal struct{}

func (noSeal) Seal(dst, text, _ []byte) []byte          { return append(dst, text...) }
func (noSeal) Open(dst, text, _ []byte) ([]byte, error) { return append(dst, text...), nil }

func openHistory(t *testing.T) *tsdb.Store {
	t.Helper()
	s, err := tsdb.Open(tsdb.Options{Dir: "history", FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		Sealer: func(context.Context, auth.OrgID) (tsdb.Sealer, error) { return noSeal{}, nil }})
	require.OK(t, err)
	t.Cleanup(func() { require.OK(t, s.Close()) })
	return s
}

// importReadings stores batches of readings, and flushes the first ones.
func importReadings(t *testing.T, s *tsdb.Store, batches, flushed int) {
	t.Helper()
	r, at := rand.New(rand.NewPCG(3, 9)), time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for n := 1; n <= batches; n++ {
		batch := make([]tsdb.Reading, batchReadings)
		for i := range batch {
			at = at.Add(70 * time.Second)
			batch[i] = tsdb.Reading{Name: historyChannels[i%len(historyChannels)], Time: at.UnixMilli(), Value: r.Float64()}
			if i%2 == 0 { // with texts, 36 batches are more than the largest chunk
				noise := make([]byte, 300)
				for j := range noise {
					noise[j] = byte(r.IntN(256))
				}
				batch[i].Value, batch[i].Text = 0, string(noise)
			}
		}
		_, err := s.Append(t.Context(), historyOrg, batch, nil)
		require.OK(t, err)
		if n == flushed {
			require.OK(t, s.Flush(t.Context(), historyOrg))
		}
	}
}

// readChannel returns a channel's values by time, and the counts of its hourly aggregates.
func readChannel(t *testing.T, s *tsdb.Store, name tsdb.Name) (values map[int64]tsdb.Point, hours map[int64]int64) {
	t.Helper()
	values, hours = map[int64]tsdb.Point{}, map[int64]int64{}
	_, err := s.Read(t.Context(), historyOrg, name, func(v tsdb.View) error {
		aggregates, err := v.Aggregate(0, math.MaxInt64, tsdb.Grid{Step: time.Hour.Milliseconds()}, math.MaxInt)
		require.OK(t, err)
		for _, p := range aggregates {
			hours[p.Time] = p.Count
		}
		return v.Readings(0, math.MaxInt64, func(points []tsdb.Point) error {
			for _, p := range points {
				values[p.Time] = p
			}
			return nil
		})
	})
	require.OK(t, err)
	return values, hours
}

// backUpHistory writes backups, with an outline or like an earlier release, and opens the last.
// It returns the files of the history's chunks too.
func backUpHistory(t *testing.T, s *tsdb.Store, outlines ...bool) (*Source, []string) {
	t.Helper()
	ctx, data, dir := t.Context(), t.TempDir(), t.TempDir()
	db, err := sqlite.Open(ctx, data+"/db")
	require.OK(t, err)
	defer db.Close()
	ring, err := keyring.Open(ctx, data, db)
	require.OK(t, err)
	p, err := place.Open(ctx, place.Access{Address: dir})
	require.OK(t, err)
	t.Cleanup(func() { _ = p.Close() })
	operator, err := age.GenerateX25519Identity()
	require.OK(t, err)
	snapshot, err := s.Snapshot()
	require.OK(t, err)
	defer snapshot.Close()

	in := archive.Archive{Place: p}
	for i, outline := range outlines {
		w := archive.Writer{Archive: in, Ring: ring, Recipient: operator.Recipient().String(), Time: time.Unix(1e9+int64(i), 0).UTC(), Pace: func() {}}
		streams := map[string]archive.Records{streamHistory: snapshot.Export(historyOrg)}
		if outline {
			streams[streamHistoryOutline] = tsdb.NewOutliner(historyOrg, noSeal{}, w.Pace).Outline(streams[streamHistory])
		}
		require.OK(t, w.WritePart(ctx, historyOrg, about{}, streams))
		require.OK(t, w.WritePart(ctx, archive.Installation, about{Parts: 2}, nil))
		_, err = w.Commit(ctx)
		require.OK(t, err)
	}
	b, err := in.At(ctx, time.Time{})
	require.OK(t, err)
	src, err := Unlock(ctx, b, []age.Identity{operator})
	require.OK(t, err)
	var files []string
	for _, c := range src.parts[historyOrg].Streams[streamHistory] {
		files = append(files, filepath.Join(dir, "data", historyOrg, c.Name))
	}
	return src, files
}

// Each chunk of a history is damaged in turn, and what is restored must be what the restore says.
func TestDamagedHistoryChunksInBulk(t *testing.T) {
	testtier.Mark(t, testtier.NoRace, testtier.Slow)
	for _, c := range []struct {
		name             string
		batches, flushed int
		leastChunks      int
	}{
		{"small", 1, 0, 1},
		{"flushed", 36, 36, 2},
		{"unflushed", 36, 0, 2},
		{"partly flushed", 36, 30, 2},
	} {
		original := openHistory(t)
		importReadings(t, original, c.batches, c.flushed)
		for _, outline := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, outline %t", c.name, outline), func(t *testing.T) {
				src, files := backUpHistory(t, original, outline)
				if len(files) < c.leastChunks {
					t.Fatalf("the history has only %d chunks", len(files))
				}
				for i, file := range files {
					restored := restoreWithout(t, src, file)
					said := strings.Join(src.lostOf(historyOrg), "\n")
					t.Logf("without chunk %d of %d:\n%s", i+1, len(files), said)
					lost := 0
					for _, name := range historyChannels {
						lost += compareChannel(t, original, restored, name, said, outline)
					}
					// A small history may be cut anywhere, also after its last reading.
					if outline && c.leastChunks > 1 && lost == c.batches*batchReadings {
						t.Error("one of several chunks cost all readings")
					}
					// Before a flush, the journal repeats all that is in blocks.
					if c.name == "unflushed" && i == len(files)-1 && lost > 0 {
						t.Errorf("%d readings are lost, though the journal has them", lost)
					}
				}
			})
		}
	}
}

// A backup without an outline takes the lost names of its channels from another backup.
func TestChannelNamesComeFromAnotherBackup(t *testing.T) {
	original := openHistory(t)
	importReadings(t, original, 36, 36)
	src, files := backUpHistory(t, original, true, false)
	restored := restoreWithout(t, src, files[0])
	said := strings.Join(src.lostOf(historyOrg), "\n")
	for _, name := range historyChannels {
		compareChannel(t, original, restored, name, said, false)
		left, _ := readChannel(t, restored, name)
		if len(left) == 0 || !strings.Contains(said, name.Source+" "+name.Channel+": possibly readings from the first to 2026-") {
			t.Errorf("%v has %d readings, and the restore said:\n%s", name, len(left), said)
		}
	}
}

// restoreWithout restores the history while one file is cut in half.
func restoreWithout(t *testing.T, src *Source, file string) *tsdb.Store {
	t.Helper()
	whole, err := os.ReadFile(file)
	require.OK(t, err)
	require.OK(t, os.WriteFile(file, whole[:len(whole)/2], 0o600))
	restored := openHistory(t)
	src.losses = nil
	require.OK(t, src.readHistory(t.Context(), historyOrg, noSeal{}, func(records archive.Records) error {
		return restored.Import(t.Context(), historyOrg, records)
	}))
	require.OK(t, os.WriteFile(file, whole, 0o600))
	require.OK(t, restored.Flush(t.Context(), historyOrg))
	return restored
}

// compareChannel checks what a restore said about a channel, and returns how many readings it lost.
func compareChannel(t *testing.T, original, restored *tsdb.Store, name tsdb.Name, said string, exact bool) int {
	t.Helper()
	want, wantHours := readChannel(t, original, name)
	got, gotHours := readChannel(t, restored, name)
	first, last, left := int64(math.MaxInt64), int64(0), map[int64]int64{}
	for at, value := range want {
		if restoredValue, ok := got[at]; !ok {
			first, last = min(first, at), max(last, at)
		} else if restoredValue == value {
			left[at-at%time.Hour.Milliseconds()] += value.Count
		} else {
			t.Fatalf("%v at %d is %v instead of %v", name, at, restoredValue, value)
		}
	}
	for at, n := range wantHours {
		if gotHours[at] < left[at] || gotHours[at] > n {
			t.Fatalf("%v: the hour at %d stands for %d readings; it had %d, and %d are left", name, at, gotHours[at], n, left[at])
		}
	}
	lost := len(want) - len(got)
	if !exact {
		everyReading := regexp.MustCompile(name.Source + " " + name.Channel + ": all readings|history: (possibly )?all readings of")
		if len(got) == 0 && !everyReading.MatchString(said) || lost > 0 && said == "" {
			t.Errorf("%v lost %d of %d readings", name, lost, len(want))
		}
		return lost
	}
	pattern := name.Source + " " + name.Channel + `: (all readings \()?(\d+)(?:\)| of the readings) from (.* UTC) to (.* UTC)`
	line := regexp.MustCompile(pattern).FindStringSubmatch(said)
	if line == nil {
		if lost > 0 {
			t.Errorf("%v lost %d readings in silence", name, lost)
		}
		return lost
	}
	from, err := time.Parse("2006-01-02 15:04 UTC", line[3])
	require.OK(t, err)
	to, err := time.Parse("2006-01-02 15:04 UTC", line[4])
	require.OK(t, err)
	if line[2] != strconv.Itoa(lost) || (line[1] != "") != (len(got) == 0) || first < from.UnixMilli() || last >= to.UnixMilli() {
		t.Errorf("%v lost %d of %d readings from %v to %v", name, lost, len(want), time.UnixMilli(first).UTC(), time.UnixMilli(last).UTC())
	}
	return lost
}
