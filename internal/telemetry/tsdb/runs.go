package tsdb

import (
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Merging readings into a channel's blocks costs about as much for one as for fifty, and in a large fleet
// the journal is full when each channel has one or two. So a flush stages them: it writes the head of a
// page as one record, a run, and merges a page only once its runs are worth it.
//
// A run is a record of the journal whose entries are sorted by channel. Its key sorts before the others,
// and ends with the number of the last record that it includes. So backups, salvage and releases
// without runs read it as they read the rest of the journal.
const (
	defaultStageFrom = MaxFlushAt / flushAtPerChannel // an organisation with fewer channels has no need of runs
	mergeAtBytes     = 256                            // for each channel of a page
	mergeAtRuns      = 24
)

func runKey(id auth.OrgID, page, number int64) []byte { return key(id, keyJournal, 0, page, number) }

// isWorthMerging reports whether a page with the given bytes in its head should be merged. The thresholds vary
// by up to a factor of two among pages, so that a fleet's pages are not all due in one flush.
func (p *page) isWorthMerging(head int) bool {
	const spread = 61
	scale := spread + p.number%spread
	return p.runs >= mergeAtRuns*scale/spread || p.staged+int64(head) >= int64(len(p.channels))*mergeAtBytes*scale/spread
}

// addRun counts a run whose earliest reading is at oldest.
func (p *page) addRun(number int64, size int, oldest int64) {
	if p.runs == 0 || oldest < p.oldest {
		p.oldest = oldest
	}
	p.runs++
	p.staged += int64(size)
	p.covered = number
}

// stage writes the head of a page as a run.
func (e *edit) stage(p *page, h *head) {
	w := journalWriter{record: e.encoded[:0]}
	oldest := int64(endOfTime)
	for i := range p.channels {
		c := &p.channels[i]
		e.entries = h.entries(e.entries, c.id, h.tail(c.id))
		c.apply(e.entries)
		for k := range e.entries {
			w.add(&e.entries[k])
			oldest = min(oldest, e.entries[k].point.Time)
		}
	}
	e.encoded = w.record
	if len(w.record) > 0 {
		e.set(runKey(e.o.id, p.number, e.lastID), w.record)
		p.addRun(e.lastID, len(w.record), oldest)
	}
}

// eachRun calls fn with the runs of a page, oldest first.
func (o *org) eachRun(it *pebble.Iterator, page int64, fn func(number int64, d *decoder) error) error {
	return o.each(it, runKey(o.id, page, 0), runKey(o.id, page+1, 0), func(k []byte, d *decoder) error {
		return fn(lastNumber(k), d)
	})
}

// staged holds the readings that are in the runs of a page but not in its blocks.
type staged struct {
	points  [pageSize][]Point // by slot, in order of arrival
	changed [pageSize]bool    // it has entries, even if they store nothing
	runs    []int64           // their numbers
}

var stagings = sync.Pool{New: func() any { return new(staged) }}

func (s *staged) release() { stagings.Put(s) }

// readRuns returns the staged readings of the channels that p has. The caller may release them.
func (o *org) readRuns(it *pebble.Iterator, p *page) (*staged, error) {
	s := stagings.Get().(*staged)
	s.runs = s.runs[:0]
	for i := range p.channels {
		slot := slotOf(p.channels[i].id)
		s.points[slot], s.changed[slot] = s.points[slot][:0], false
	}
	if p.runs == 0 || len(p.channels) == 0 {
		return s, nil
	}
	first, last := p.channels[0].id, p.channels[len(p.channels)-1].id
	err := o.eachRun(it, p.number, func(number int64, d *decoder) error {
		s.runs = append(s.runs, number)
		var e entry
		for len(d.b) > 0 && e.channel <= last {
			d.next(&e)
			if e.channel < first {
				continue
			}
			if c := p.channel(e.channel); c == nil || number <= c.through {
				continue
			}
			slot := slotOf(e.channel)
			s.changed[slot] = true
			if e.store {
				s.points[slot] = append(s.points[slot], e.point)
			}
		}
		return nil
	})
	return s, err
}

// unmerged returns the readings in the runs of a page's only channel, followed by those among entries.
func (o *org) unmerged(it *pebble.Iterator, p *page, entries []entry) ([]Point, error) {
	s, err := o.readRuns(it, p)
	if err != nil {
		return nil, err
	}
	defer s.release()
	return appendStored(slices.Clone(s.points[slotOf(p.channels[0].id)]), entries), nil
}
