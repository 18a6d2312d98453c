package archive

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
)

// damagedSuffix ends the name of a note beside a chunk that failed its checksum.
const damagedSuffix = ".damaged"

// One run of a scheduled Scrub reads a share of the objects, within these bounds. With two
// backups a day, a round takes a month at most, up to about 300 GiB.
const (
	scrubRuns = 60
	scrubMin  = 64
	scrubMax  = 4096
)

// A Scrub reads stored objects and compares them with their checksums. It marks damaged
// chunks, so that the next backup writes them again from live data.
type Scrub struct {
	Repair bool   // restore objects from their copies; only the owner of the place may
	All    bool   // read everything instead of a share
	After  string // where the round goes on; Run advances it, and clears it at the end

	Found []Fault // set by Run: the faults that have an intact copy, and the chunks that it marked
}

// A Fault is an object that a Scrub found damaged or missing.
type Fault struct {
	Err     error
	HasCopy bool // which is intact
}

// Run does one run.
func (s *Scrub) Run(ctx context.Context, a Archive) error {
	names, stored, err := a.inventory(ctx)
	if err != nil {
		return err
	}
	copied, err := s.copiedChunks(ctx, a)
	if err != nil {
		return err
	}
	budget := min(max(scrubMin, len(names)/scrubRuns+1), scrubMax)
	if s.All || len(names) <= budget {
		s.After, budget = "", len(names)
	}
	for _, name := range names {
		if name <= s.After {
			continue
		}
		if budget == 0 {
			return nil
		}
		budget--
		s.After = name // before the check, so that an object that always fails does not end the rounds
		if err := s.check(ctx, a, name, stored, copied[name]); err != nil {
			return err
		}
	}
	s.After = ""
	return nil
}

// copiedChunks returns the chunks that must have a second copy. A scheduled run reads only the backups of one
// round, because the number of backups in a place may grow without limit.
func (s *Scrub) copiedChunks(ctx context.Context, a Archive) (map[string]bool, error) {
	times, err := a.Times(ctx)
	if err != nil {
		return nil, err
	}
	if !s.All {
		times = times[max(0, len(times)-scrubRuns):]
	}
	copied := map[string]bool{}
	for _, t := range times {
		x, err := a.Index(ctx, t)
		if err != nil {
			continue // check reports it
		}
		for name, part := range x.Parts {
			for _, c := range part.Copied {
				copied[path.Join("data", name, c)] = true
			}
		}
	}
	return copied, nil
}

// inventory returns the sorted names of all indexes, keys and chunks. It also returns which copies and notes of
// the keys and chunks are stored. It leaves out objects that are about to be shredded.
func (a Archive) inventory(ctx context.Context) (names []string, stored map[string]bool, err error) {
	times, err := a.Times(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, t := range times {
		names = append(names, indexName(t))
	}
	deleted, err := a.List(ctx, "deleted")
	if err != nil {
		return nil, nil, err
	}
	stored = map[string]bool{}
	for _, dir := range []string{"keys", "data"} {
		parts, err := a.parts(ctx, dir)
		if err != nil {
			return nil, nil, err
		}
		for _, part := range parts {
			found, err := a.objects(ctx, path.Join(dir, part))
			if err != nil {
				return nil, nil, err
			}
			maps.Copy(stored, found)
			for name := range found {
				if !strings.HasSuffix(name, damagedSuffix) && !slices.Contains(deleted, part) {
					names = append(names, path.Join(dir, part, path.Base(name)))
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), stored, nil
}

// check reads an object and its copy, if it should have one.
func (s *Scrub) check(ctx context.Context, a Archive, name string, stored map[string]bool, copied bool) error {
	names := []string{name}
	if !isChunk(name) || copied || stored[copyOf(name)] {
		names = append(names, copyOf(name))
	}
	var intact []byte
	failures := map[string]error{}
	for _, name := range names {
		data, err := a.get(ctx, name)
		switch {
		case err == nil:
			intact = data
		case IsLost(err):
			failures[name] = err
		default:
			return err
		}
	}
	for bad, cause := range failures {
		neverCopied := bad != name && !copied && errors.Is(cause, errMissing)
		toMark := isChunk(bad) && !stored[bad+damagedSuffix]
		if intact != nil && !neverCopied || intact == nil && toMark {
			s.Found = append(s.Found, Fault{cause, intact != nil})
		}
		var err error
		if intact != nil && s.Repair {
			err = a.put(ctx, bad, intact)
		} else if toMark {
			err = a.Put(ctx, bad+damagedSuffix, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
