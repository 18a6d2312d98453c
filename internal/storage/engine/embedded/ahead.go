package embedded

import "github.com/keepmq/keepmq/internal/storage/engine"

// An ahead is what was read of a queue on disk beyond what was asked for: to find
// the place there costs as much as to read dozens of entries. What is in it was
// never sent.
type ahead struct {
	from, next engine.Offset // it has all that the queue has from one up to the other
	entries    []stored
	size       int64
}

// What is read ahead of one queue.
const (
	maxAhead      = 256
	maxAheadBytes = 64 << 10
)

// keepAhead keeps what was found from one offset up to another and not asked for.
// The caller holds mu.
func (s *session) keepAhead(found []stored, from, next engine.Offset) {
	a := &ahead{from: from, next: next, entries: found}
	for i := range found {
		a.size += found[i].meta.size
	}
	s.ahead = a
	s.o.e.recent.Add(a.size)
}

// dropAhead forgets what was read ahead. The caller holds mu.
func (s *session) dropAhead() {
	if s.ahead != nil {
		s.o.e.recent.Add(-s.ahead.size)
		s.ahead = nil
	}
}

// readAhead reads what was read ahead. It returns where to go on, which is where
// it began if nothing was read ahead from there. The caller holds mu.
func (s *session) readAhead(from engine.Offset, dst []engine.Entry) ([]engine.Entry, engine.Offset) {
	a := s.ahead
	if from < a.from || from >= a.next {
		s.dropAhead()
		return dst, from
	}
	now := millis(s.o.e.now())
	for len(a.entries) > 0 && len(dst) < cap(dst) {
		r := a.entries[0]
		a.entries[0] = stored{}
		a.entries = a.entries[1:]
		a.from = r.offset + 1
		a.size -= r.meta.size
		s.o.e.recent.Add(-r.meta.size)
		switch {
		case r.offset < from: // it was removed in the meantime
		case r.over(now, s.sent):
			s.o.e.loop.follow(&removal{s: s, offset: r.offset, meta: r.meta})
		default:
			dst = s.read(dst, r)
		}
	}
	if len(a.entries) == 0 {
		s.dropAhead()
		return dst, a.next
	}
	return dst, a.from
}

// over reports whether an entry has expired before it was ever sent.
func (r *stored) over(now int64, sent engine.Offset) bool {
	return r.meta.expires != 0 && r.meta.expires <= now && r.offset > sent && !r.released
}
