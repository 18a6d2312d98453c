package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
)

// cursor remembers where a record begins.
type cursor struct {
	segment uint64
	offset  int64
	seq     uint64
}

// read returns at most max readings numbered from..upTo, in order; none if
// there is none yet. Only one goroutine may read.
func (s *spool) read(from, upTo uint64, max int) ([]record, error) {
	for {
		g, ok := s.segmentWith(from)
		if !ok || g.first > upTo {
			return nil, nil
		}
		got, offset, err := readSegment(s.disk, g, s.seek(g, from), from, upTo, max)
		last := from - 1
		if len(got) > 0 {
			last = got[len(got)-1].seq
		}
		switch {
		case errors.Is(err, errTorn):
			if err := s.cutDamage(g, last, offset, err); err != nil {
				return nil, err
			}
		case errors.Is(err, fs.ErrNotExist) && !s.has(g):
			continue // dropped in the meantime
		case err != nil:
			return nil, fmt.Errorf("read spool: %w", err)
		case len(got) == 0:
			return nil, nil // those that are left are above upTo
		}
		if len(got) > 0 {
			// It points at the last record, which is read again if after has only looked at it.
			r := got[len(got)-1]
			s.cursors[0] = cursor{g.first, offset - int64(recordHead+recordFixed+len(r.source)+len(r.payload)), last}
			if err := s.keys.open(g, got); err != nil {
				return nil, fmt.Errorf("read spool: %w", err)
			}
			return got, nil
		}
	}
}

// each calls visit for the readings numbered from..upTo.
func (s *spool) each(from, upTo uint64, visit func(record)) error {
	for {
		some, err := s.read(from, upTo, window)
		if err != nil || len(some) == 0 {
			return err
		}
		for _, r := range some {
			visit(r)
			from = r.seq + 1
		}
	}
}

// lastStamp returns the number and the time of the newest reading, if there is one.
func (s *spool) lastStamp() stamp {
	s.mu.Lock()
	from := s.next
	if n := len(s.segments); n > 0 {
		from = s.segments[n-1].last
	}
	s.mu.Unlock()
	var last record
	_ = s.each(from, math.MaxUint64, func(r record) { last = r }) // the uplink reports a spool that cannot be read
	if last.seq == 0 {
		return stamp{}
	}
	return stamp{last.seq, timeOf(last.payload)}
}

// seek returns where in g to look for from. It moves the closest cursor, or else the
// one that has rested longer, to the front.
func (s *spool) seek(g segment, from uint64) int64 {
	fits := func(c cursor) bool { return c.segment == g.first && c.seq <= from }
	if a, b := s.cursors[0], s.cursors[1]; !fits(a) || fits(b) && b.seq > a.seq {
		s.cursors = [2]cursor{b, a}
	}
	if fits(s.cursors[0]) {
		return s.cursors[0].offset
	}
	return int64(len(segmentMagic))
}

// nextSeq returns the number of the next reading.
func (s *spool) nextSeq() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next
}

// after returns the number of the first reading above seq.
func (s *spool) after(seq uint64) (uint64, bool, error) {
	got, err := s.read(seq+1, math.MaxUint64, 1)
	if err != nil || len(got) == 0 {
		return 0, false, err
	}
	return got[0].seq, true, nil
}

// segmentWith returns the first segment that holds readings numbered from or more.
func (s *spool) segmentWith(from uint64) (segment, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.segments, func(g segment) bool { return g.last >= from })
	if i < 0 {
		return segment{}, false
	}
	return s.segments[i], true
}

func (s *spool) has(g segment) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.segments, func(h segment) bool { return h.first == g.first })
}

// cutDamage gives up what follows a record that the disk has not kept.
func (s *spool) cutDamage(g segment, last uint64, offset int64, cause error) error {
	s.commit.Lock() // no append may be under way in the segment
	defer s.commit.Unlock()
	s.mu.Lock()
	i := slices.IndexFunc(s.segments, func(h segment) bool { return h.first == g.first })
	if i < 0 {
		s.mu.Unlock()
		return nil
	}
	h := &s.segments[i]
	defer s.lose(lossDamaged, h.last-last) // once the lock is free
	s.log.Error("spool: damaged on disk", "segment", g.name(), "readings", h.last-last, "err", cause)
	h.last, h.size = last, offset
	g = *h
	isTail := i == len(s.segments)-1
	s.rotate = s.rotate || isTail
	s.mu.Unlock()
	if isTail {
		s.closeTail()
	}
	if err := cut(s.disk, g); err != nil {
		return fmt.Errorf("cut damaged spool: %w", err)
	}
	return nil
}

// release forgets the segments whose readings are all done with. The last one
// stays: append writes to it. It reports whether there were any.
func (s *spool) release(completed uint64) bool {
	var gone []segment
	s.mu.Lock()
	for len(s.segments) > 1 && s.segments[0].last <= completed {
		gone = append(gone, s.segments[0])
		s.segments = slices.Delete(s.segments, 0, 1)
	}
	s.mu.Unlock()
	s.remove(gone)
	return len(gone) > 0
}

// releaseDelivered makes room on a full disk, and reports whether it could.
func (s *spool) releaseDelivered() bool { return s.release(s.protect.Load().floor()) }

// savePosition makes p durable and then forgets what is done with.
func (s *spool) savePosition(p position) error {
	b, err := p.encode()
	if err != nil {
		return fmt.Errorf("encode spool position: %w", err)
	}
	if err := writeAtomic(s.disk, positionFile, b); err != nil {
		return fmt.Errorf("save spool position: %w", err)
	}
	s.protect.Store(&p)
	s.markDelivered(p.floor())
	s.release(min(p.floor(), s.delivered.expired()))
	return nil
}
