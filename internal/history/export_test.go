package history

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/reading"
	"github.com/keepmq/keepmq/internal/series"
)

const exportStart = 1_700_000_000_000 // Unix milliseconds

type testSealer struct{ aead cipher.AEAD }

func (s testSealer) Seal(dst, text, more []byte) []byte { return s.aead.Seal(dst, nil, text, more) }

func (s testSealer) Open(dst, text, more []byte) ([]byte, error) {
	return s.aead.Open(dst, nil, text, more)
}

// exportOf stores readings, and returns an export of all of them.
func exportOf(t *testing.T, readings []series.Reading) Export {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	block, err := aes.NewCipher(make([]byte, 32))
	check(err)
	aead, err := cipher.NewGCMWithRandomNonce(block)
	check(err)
	db, err := series.Open(series.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Sealer: func(context.Context, auth.OrgID) (series.Sealer, error) { return testSealer{aead}, nil },
	})
	check(err)
	t.Cleanup(func() { check(db.Close()) })

	r := &Reader{s: New(Config{Store: db}), org: "abc123"}
	_, err = db.Append(t.Context(), r.org, readings, nil)
	check(err)
	check(db.Flush(t.Context(), r.org))
	names, err := db.Names(t.Context(), r.org, "")
	check(err)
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
	var readings []series.Reading
	for i := range int64(2000) {
		r := series.Reading{Name: series.Name{Source: draw(inNames), Channel: draw(inNames)}, Time: exportStart + i}
		if i%10 == 0 {
			r.Value = -float64(i) / 8 // must remain a number
		} else {
			r.Text = draw(inTexts)
		}
		readings = append(readings, r)
	}
	var file bytes.Buffer
	if err := exportOf(t, readings).WriteCSV(t.Context(), &file); err != nil {
		t.Fatal(err)
	}
	imported, err := reading.ParseCSV(file.Bytes(), reading.CSVOptions{Zone: time.UTC})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range readings {
		want := reading.Value{Channel: r.Channel, Time: r.Time, Number: r.Value, Text: r.Text}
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
	readings := make([]series.Reading, 600_000)
	for i := range readings {
		name := series.Name{Source: "pump:a", Channel: "celsius"}
		readings[i] = series.Reading{Name: name, Time: exportStart + int64(i)*1000, Value: float64(i)}
	}
	x := exportOf(t, readings)
	before := liveHeap()
	var w heapWatcher
	if err := x.WriteCSV(t.Context(), &w); err != nil {
		t.Fatal(err)
	}
	if grown := w.peak - before; w.written < 24<<20 || grown > 16<<20 {
		t.Errorf("the heap grew by %d bytes for an export of %d", grown, w.written)
	}
}

func TestImportAllowsAColumnForEachChannel(t *testing.T) {
	if reading.MaxChannelColumns != series.MaxPerSource {
		t.Errorf("a file may have %d channels, and a device %d", reading.MaxChannelColumns, series.MaxPerSource)
	}
}
