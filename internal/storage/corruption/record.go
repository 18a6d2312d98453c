package corruption

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// Folder is where a data folder keeps damaged files and the reports on them.
const Folder = "damaged"

// RecordFile is the name of a Record in its own folder.
const RecordFile = "report.json"

// A Record is what one start of the server found.
type Record struct {
	Dir       string   `json:"-"` // holds the record and the damaged files; relative to the data folder
	Reports   []Report `json:"reports"`
	Announced bool     `json:"announced"` // the alerts and audit events are stored
}

// NewRecord returns an empty record for a start at now.
func NewRecord(now time.Time) Record {
	return Record{Dir: filepath.Join(Folder, now.UTC().Format("2006-01-02T150405.000Z"))}
}

// Records returns the records in a data folder, oldest first. An unreadable
// record comes back as a report about itself.
func Records(data string) ([]Record, error) {
	entries, err := os.ReadDir(filepath.Join(data, Folder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var all []Record
	for _, e := range entries {
		r := Record{Dir: filepath.Join(Folder, e.Name())}
		name := filepath.Join(r.Dir, RecordFile)
		text, err := os.ReadFile(filepath.Join(data, name))
		if !e.IsDir() || errors.Is(err, fs.ErrNotExist) {
			continue // an interrupted repair, which the next start finished and reported
		}
		if err != nil || json.Unmarshal(text, &r) != nil {
			r.Announced = true
			r.Reports = []Report{{File: name, Problem: "this report of earlier damage is unreadable", Losses: []Loss{{What: "see its alerts"}}}}
		}
		all = append(all, r)
	}
	return all, err
}
