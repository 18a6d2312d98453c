package history

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const exportStart = 1_700_000_000_000 // Unix milliseconds

type testSealer struct{ aead cipher.AEAD }

func (s testSealer) Seal(dst, text, more []byte) []byte { return s.aead.Seal(dst, nil, text, more) }

func (s testSealer) Open(dst, text, more []byte) ([]byte, error) {
	return s.aead.Open(dst, nil, text, more)
}

// exportOf stores readings, and returns an export of all of them.
func exportOf(t *testing.T, readings []tsdb.Reading) Export {
	t.Helper()
	block, err := aes.NewCipher(make([]byte, 32))
	require.OK(t, err)
	aead, err := cipher.NewGCMWithRandomNonce(block)
	require.OK(t, err)
	db, err := tsdb.Open(tsdb.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Sealer: func(context.Context, auth.OrgID) (tsdb.Sealer, error) { return testSealer{aead}, nil },
	})
	require.OK(t, err)
	t.Cleanup(func() { require.OK(t, db.Close()) })

	r := &Reader{s: New(Config{Devices: new(devices.Service)}), org: "abc123"}
	r.s.Store = db // without a registry
	_, err = db.Append(t.Context(), r.org, readings, nil)
	require.OK(t, err)
	require.OK(t, db.Flush(t.Context(), r.org))
	names, err := db.Names(t.Context(), r.org, "")
	require.OK(t, err)
	x := Export{From: time.UnixMilli(exportStart), To: time.Now()}
	for _, name := range names {
		x.Channels = append(x.Channels, Channel{name, r})
	}
	return x
}

func TestImportRestoresAnExport(t *testing.T) {
	inNames := []string{"=", "-", "＋", "@", ",", ";", "|", " ", "\u3000", `"`, "'", `\`, "'esc:", "a", "温", "1", ".", "true"}
	inTexts := append([]string{"\t", "\n", "\r", "\x00", "\x1b", "\u0085", "\u202e", "\ufeff"}, inNames...)
	random := rand.New(rand.NewPCG(3, 4))
	draw := func(pieces []string) (s string) {
		for range 1 + random.IntN(5) {
			s += pieces[random.IntN(len(pieces))]
		}
		return s
	}
	var readings []tsdb.Reading
	for i := range int64(2000) {
		r := tsdb.Reading{Name: tsdb.Name{Source: draw(inNames), Channel: draw(inNames)}, Time: exportStart + i}
		r.Nanos = []int32{0, 1, 250_000}[i%3]
		switch i % 10 {
		case 0:
			r.Value = -float64(i) / 8 // must remain a number
		case 1:
			r.Value, r.Residue, _, _ = reading.ParseNumber(strconv.FormatUint(random.Uint64(), 10))
		case 2:
			r.Value = random.NormFloat64() * math.Pow10(random.IntN(180)-90)
		case 3:
			r.Value, r.Residue, _, _ = reading.ParseSpelled([]string{"1.10", "01234", "+2.50E+01", "-.50", "1.000"}[random.IntN(5)])
		default:
			r.Text = draw(inTexts)
		}
		readings = append(readings, r)
	}
	var file bytes.Buffer
	export := exportOf(t, readings)
	require.OK(t, export.WriteCSV(t.Context(), &file))
	checkImport(t, file.Bytes(), readings)
	file.Reset()
	require.OK(t, export.WriteParquet(t.Context(), &file))
	checkImport(t, file.Bytes(), readings)
}

// checkImport checks that a file yields exactly the readings, also after the trip to the server.
func checkImport(t *testing.T, file []byte, readings []tsdb.Reading) {
	t.Helper()
	noProgress := func(float64) error { return nil }
	content := io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file)))
	f, err := readingfile.Check(content, readingfile.Options{Zone: time.UTC, Now: time.Now()}, noProgress)
	require.OK(t, err)
	imported := map[string][]reading.Value{}
	report, err := f.Send(func(rows []reading.Row) ([]reading.Outcome, error) {
		batch, _ := reading.FormatBatch(rows, 1<<20)
		rows, err := reading.ParseBatch(batch)
		for _, r := range rows {
			imported[r.Device] = append(imported[r.Device], r.Value)
		}
		return slices.Repeat([]reading.Outcome{reading.Stored}, len(rows)), err
	}, noProgress)
	if err != nil || report.Readings.Stored != int64(len(readings)) {
		t.Fatalf("%+v, %v", report, err)
	}
	for _, r := range readings {
		want := reading.Value{Channel: r.Channel, Time: r.Time, Nanos: r.Nanos, Number: r.Value, Residue: r.Residue, Text: r.Text}
		if !slices.Contains(imported[r.Source], want) {
			t.Fatalf("%q: %#v is not among %#v", r.Source, want, imported[r.Source])
		}
	}
}

// A heapWatcher discards what it gets, and notes the largest live heap after each megabyte.
type heapWatcher struct {
	written int
	peak    int64
}

func (w *heapWatcher) Write(p []byte) (int, error) {
	if w.written>>20 != (w.written+len(p))>>20 {
		w.peak = max(w.peak, liveHeap())
	}
	w.written += len(p)
	return len(p), nil
}

func liveHeap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The limit leaves room for what the store does in the background, but not for the export.
func TestCSVExportAllocatesLittle(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	readings := make([]tsdb.Reading, 600_000)
	for i := range readings {
		name := tsdb.Name{Source: "pump:a", Channel: "celsius"}
		readings[i] = tsdb.Reading{Name: name, Time: exportStart + int64(i)*1000, Value: float64(i)}
	}
	x := exportOf(t, readings)
	before := liveHeap()
	var w heapWatcher
	require.OK(t, x.WriteCSV(t.Context(), &w))
	if grown := w.peak - before; w.written < 24<<20 || grown > 16<<20 {
		t.Errorf("the heap grew by %d bytes for an export of %d", grown, w.written)
	}
}

func TestImportAllowsAColumnForEachChannel(t *testing.T) {
	if readingfile.MaxChannelColumns != tsdb.MaxPerSource || readingfile.MaxChannels > tsdb.MaxPerOrg {
		t.Errorf("a file may have %d channels, and a device %d", readingfile.MaxChannelColumns, tsdb.MaxPerSource)
	}
}

func TestInOrderHasEachChannelOnce(t *testing.T) {
	var readings []tsdb.Reading
	for i := range 12 {
		readings = append(readings, tsdb.Reading{Name: tsdb.Name{Source: strconv.Itoa(i % 4), Channel: strconv.Itoa(i)}, Time: exportStart})
	}
	want := exportOf(t, readings).Channels
	for _, n := range []int{1, 5, 12, 13} {
		var got []Channel
		err := want[0].r.InOrder(t.Context(), n, func(some []Channel) error {
			got = append(got, some...)
			clear(some)
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%d at a time: got %v, %v", n, got, err)
		}
	}
}
