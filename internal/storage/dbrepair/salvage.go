// Package dbrepair checks the files of a Pebble store before Pebble opens them,
// and repairs what it can.
//
// Pebble takes the first unreadable record of a log or manifest for a write that
// a crash interrupted, and drops everything after it without a word. To tell
// damage from such a torn tail, a Witness records what was synced while the
// store runs. Inspect compares the files with that evidence. Repair corrects
// flipped bits and keeps every readable record on both sides of wider damage.
//
// The package knows Pebble's file formats up to FormatWALSyncChunks, with the
// default comparer and without range keys. It does not know what keys mean:
// after a loss the caller must make its own data consistent again.
package dbrepair

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrUnrepairable is wrapped by errors about a store that cannot be repaired.
// Its files are left as they were.
var ErrUnrepairable = errors.New("the damage cannot be repaired")

// pendingFile holds findings from before the first repair until Done, so that a
// crash in between does not hide them.
const pendingFile = "REPAIR"

// A Finding is one damaged file.
type Finding struct {
	File     string
	Problem  string
	Lost     bool      // synced writes are gone
	From, To time.Time // when they were written; zero if unknown
	Owners   []string  // of a log: whose writes they were; empty if unknown
	Keys     []Span    // of a table: where they were
}

// A Span is a range of keys, including both ends.
type Span struct{ First, Last []byte }

// A Plan is what Inspect found, with the steps that repair it.
type Plan struct {
	// Findings include those of an earlier repair that never reached Done.
	Findings []Finding

	folder
	names []string
	steps []func() error
}

// Inspect reads every live file of the closed store in dir. It changes nothing.
func Inspect(fsys vfs.FS, dir string) (*Plan, error) {
	p := &Plan{folder: folder{fsys, dir}}
	var err error
	if p.names, err = fsys.List(dir); errors.Is(err, fs.ErrNotExist) {
		return p, nil
	} else if err != nil {
		return nil, err
	}
	pending, err := p.read(pendingFile)
	if err != nil {
		return nil, err
	}
	if pending != nil && json.Unmarshal(pending, &p.Findings) != nil {
		p.Findings = []Finding{{File: pendingFile, Problem: "the notes of an interrupted repair are unreadable", Lost: true}}
	}
	m, err := p.inspectManifest()
	if err != nil || m == nil {
		return p, err
	}
	if err := p.inspectLogs(m); err != nil {
		return nil, err
	}
	return p, p.inspectTables(m)
}

// found adds a finding, unless an interrupted repair already noted it.
func (p *Plan) found(f Finding) {
	for _, old := range p.Findings {
		if old.File == f.File && old.Problem == f.Problem {
			return
		}
	}
	p.Findings = append(p.Findings, f)
}

// Repair saves the damaged files in the folder aside and replaces them. Each step
// is atomic, so an interrupted repair continues with the next Inspect.
func (p *Plan) Repair(aside string) error {
	// Pebble writes its options at every start, and refuses a damaged old copy.
	for _, name := range p.names {
		if strings.HasPrefix(name, "OPTIONS-") {
			if err := p.remove(name); err != nil {
				return err
			}
		}
	}
	if len(p.Findings) == 0 {
		return nil
	}
	text, err := json.Marshal(p.Findings)
	if err != nil {
		return err
	}
	if err := p.replace(pendingFile, text); err != nil {
		return err
	}
	for _, f := range p.Findings {
		if err := p.keep(f.File, aside); err != nil {
			return fmt.Errorf("move %s aside: %w", f.File, err)
		}
	}
	for _, step := range p.steps {
		if err := step(); err != nil {
			return fmt.Errorf("repair: %w", err)
		}
	}
	return nil
}

// Done forgets the findings. Call it once they are reported and the data is consistent.
func (p *Plan) Done() error { return errors.Join(p.remove(pendingFile), p.sync()) }
