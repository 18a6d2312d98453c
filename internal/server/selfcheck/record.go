package selfcheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// The record is a file with the reports that need attention, as JSON. The doctor reads it, and so does the next process.
// It is padded to a fixed size and overwritten in place, so that a full disk does not keep it from changing.
// It is not synced, and one that cannot be read counts as empty.
const recordSize = 16 << 10

// maxCause bounds the cause in a record.
const maxCause = 500

// restartShownFor is how long the failure of the previous process is reported.
const restartShownFor = 30 * time.Second

// ReadRecord returns the reports in a record.
func ReadRecord(file io.ReaderAt) []health.Report {
	var reports []health.Report
	if json.NewDecoder(io.NewSectionReader(file, 0, recordSize)).Decode(&reports) != nil {
		return nil
	}
	return reports
}

// KeepRecord makes m keep its record in a file. If the file shows that a store had failed, m reports the restart for a while.
func (m *Monitor) KeepRecord(file *os.File) {
	earlier := append(ReadRecord(file), markedFailure(file)...)
	i := slices.IndexFunc(earlier, func(r health.Report) bool { return r.Fatal })
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record = file
	if i < 0 {
		return
	}
	failed := earlier[i]
	var until time.Time
	m.previous = Outage{From: failed.Since, To: time.Now()}
	m.probes["restart"] = func() health.Status {
		m.mu.Lock()
		defer m.mu.Unlock()
		if until.IsZero() { // opening the stores may have taken long
			until = time.Now().Add(restartShownFor)
		}
		if time.Now().After(until) {
			return health.Status{Kind: health.Restart, State: health.Working}
		}
		return health.Status{
			Kind: health.Restart, State: health.Warning, Cause: failed.Cause, Remedy: failed.Remedy,
			Reason: "the server was started again, because its " + failed.Part + " had failed at " + formatTime(failed.Since),
		}
	}
}

// save writes the record. m.noting is held. An error is ignored, since the next call tries again and the log has the reports too.
func (m *Monitor) save(trouble []health.Report) {
	m.mu.Lock()
	file := m.record
	m.mu.Unlock()
	if file == nil {
		return
	}
	text := encodeRecord(trouble)
	if bytes.Equal(text, m.saved) {
		return
	}
	padded := slices.Concat(text, bytes.Repeat([]byte{' '}, recordSize-len(text)))
	if _, err := file.WriteAt(padded, 0); err == nil {
		m.saved = text
	} else if slices.ContainsFunc(trouble, func(r health.Report) bool { return r.Fatal }) {
		markFailure(file)
	}
}

// markSize is the size of a record that says only that a store has failed. Truncating a file often works when writing it does not.
const markSize = 1

func markFailure(file *os.File) { _ = file.Truncate(markSize) } // nothing else is left to try

// markedFailure returns the report that markFailure stands for, if it was called.
func markedFailure(file *os.File) []health.Report {
	info, err := file.Stat()
	if err != nil || info.Size() != markSize {
		return nil
	}
	return []health.Report{{Part: "storage", Since: info.ModTime(), Status: FailedStore("storage", errors.New("nothing could be written"))}}
}

// encodeRecord returns as many of the reports as fit, the fatal ones first.
func encodeRecord(trouble []health.Report) []byte {
	kept := make([]health.Report, 0, len(trouble))
	for _, r := range trouble {
		r.Cause = safetext.Printable(r.Cause, maxCause)
		if r.Fatal {
			kept = slices.Insert(kept, 0, r)
		} else {
			kept = append(kept, r)
		}
	}
	for {
		text, _ := json.Marshal(kept) // it has only strings, flags and times
		if len(text) <= recordSize {
			return text
		}
		kept = kept[:len(kept)-1]
	}
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }
