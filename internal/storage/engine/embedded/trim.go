package embedded

import (
	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// trimChunk is how many entries one batch drops from a queue.
const trimChunk = 4096

// cuts are the sorted ranges of offsets that were dropped above the low end of a
// queue. Ranges keep memory bounded while an unacknowledged entry holds that end.
type cuts []cut

type cut struct{ first, next engine.Offset }

// find returns the index of the first cut that ends after o.
func (c cuts) find(o engine.Offset) int {
	i, _ := slices.BinarySearchFunc(c, o+1, func(x cut, o engine.Offset) int { return cmp.Compare(x.next, o) })
	return i
}

func (c cuts) has(o engine.Offset) bool {
	if len(c) == 0 {
		return false
	}
	i := c.find(o)
	return i < len(c) && c[i].first <= o
}

func (c cuts) with(o engine.Offset) cuts {
	if c.has(o) {
		return c
	}
	i := c.find(o)
	if i > 0 && c[i-1].next == o {
		c[i-1].next++
		return c
	}
	return slices.Insert(c, i, cut{o, o + 1})
}

// excess returns the limit that the queue is over.
func (s *session) excess() fullness {
	switch {
	case s.cursor.count > s.most.Load():
		return fullCount
	case s.cursor.bytes > s.mostBytes.Load() && (s.cursor.count > 1 || s.route): // a retained message may be larger than the queue
		return fullBytes
	}
	return fullNot
}

// trimming brings a queue back within its limits after a batch.
type trimming struct{ s *session }

func (t trimming) finish(l *loop, err error) {
	s := t.s
	why := s.excess()
	if err != nil || s.gone || why == fullNot {
		return
	}
	n, _ := l.trim(s, func() bool { return s.excess() == fullNot })
	s.note(why, quota.Dropped, n)
}

// trim drops the oldest messages of a queue until enough says so, and counts them. It returns
// how many they were, and whether the next batch has to continue.
func (l *loop) trim(s *session, enough func() bool) (n int64, more bool) {
	var last entryRecord
	var sealed []byte
	n, more, err := l.dropOldest(s, s.durable, enough, func(e *entryRecord) {
		if s.dropTimes.first == 0 {
			s.dropTimes.add(l.publishedAt(s.o, e))
		}
		sealed = append(sealed[:0], e.sealed...)
		last = *e
	})
	if err != nil {
		l.e.log.Error("cannot drop the oldest messages of a full queue", "org", s.o.id, "err", err)
	}
	if more {
		l.touch(s)
	}
	if n > 0 {
		last.sealed = sealed
		s.dropTimes.add(l.publishedAt(s.o, &last))
		l.countDropped(s, n)
	}
	return n, more
}

// dropOldest removes the oldest entries up to an offset until enough says so, and shows each to dropped
// unless that is nil. It reports whether the next batch has to continue.
func (l *loop) dropOldest(s *session, upto engine.Offset, enough func() bool, dropped func(*entryRecord)) (n int64, more bool, err error) {
	if s.unpacked > l.completed {
		return 0, true, nil // the disk still has a pack that was taken apart
	}
	from := max(s.cursor.low, s.trimmed+1)
	if from > upto {
		return 0, false, nil
	}
	w, err := s.walk(context.Background(), l.e.db, from, upto)
	if err != nil {
		return 0, false, err
	}
	for n < trimChunk && !enough() && w.next() {
		s.trimmed = w.offset
		if !s.isRemoved(w.offset) && s.withdraw(w.offset, w.entry.qos) {
			l.erase(s, w.offset, w.entry.meta)
			n++
			if dropped != nil {
				dropped(&w.entry)
			}
		}
	}
	return n, n == trimChunk, w.close()
}

// withdraw hides an entry from Read, unless its delivery has to finish: a
// connected client may have it, or any client may remember its QoS 2 identifier.
func (s *session) withdraw(o engine.Offset, qos byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o <= s.sent && (qos == 2 || s.holder.Load() != nil) && !s.declined[o] {
		return false
	}
	delete(s.declined, o)
	s.cuts = s.cuts.with(o)
	return true
}
