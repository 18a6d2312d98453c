package embedded

import (
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A connected client must not wait for a delayed commit. So it may read an entry with QoS 1 as soon as the
// loop has numbered it, as a session without a queue gets a message before the commit. If it acknowledges that
// early entry in time, the entry is never written. An entry with QoS 2 is never early: it could arrive twice.
//
// A crash loses the early entries. Their publishers have no acknowledgement, and send the messages again. But the
// client remembers their packet identifiers and, in a cluster, its node remembers their offsets. So offsets are
// reserved, as a database caches a sequence: the stored cursor is offsetsAhead beyond the end of the queue.
//
// # Invariants
//
//  1. An early entry's offset is below that of the committed cursor. So no offset is read twice with different messages.
//  2. Read returns an early entry only if all entries before it are durable or early. So the queue stays in order.
//  3. An early entry that is not removed is written into the batch that acknowledges its message.
//
// # An example
//
//	entry 7 is queued           nothing is reserved, so it is committed at once, with the cursor at 8 + 4096
//	entries 8 and 9 are queued  the client reads both, and acknowledges 8
//	the delay ends              9 is committed, with the cursor at 10 + 4096; both publishers get their PUBACK
//	entry 10 is queued          the client reads it
//	the power fails             the queue has 9, and the message that was 10 comes again as 4106

// offsetsAhead is how many early entries a session can get from one commit to the next.
const offsetsAhead = 4096

// A reservation is the loop's state for a session's early entries.
type reservation struct {
	wanted    bool          // the cursor is stored ahead
	below     engine.Offset // the committed cursor, if that is ahead
	unwritten engine.Offset // the first early entry that is not in the batch yet; 0: there is none
}

// An earlyEntry is an early entry that is not in the batch yet.
type earlyEntry struct {
	p      *publication
	t      *target
	offset engine.Offset
}

// mayBeEarly reports whether a session gets an early entry. If its client has to wait for the commit instead, that is not delayed.
func (p *publication) mayBeEarly(t *target) bool {
	s := t.s
	if !p.delayed || !s.isConnectedClient() {
		return false
	}
	// Retained messages must be queued before it, and a rollback relies on offsets without gaps.
	possible := min(p.qos, t.qos) == 1 && p.message != nil && s.backfill == nil && s.cursor.next > s.staleIDsUpTo
	s.reservation.wanted = s.reservation.wanted || possible
	p.delayed = possible && s.cursor.next < s.reservation.below
	return p.delayed
}

// earlyMeta returns the meta of an early entry. It never holds the message itself, since the entry is read before it is written.
func (p *publication) earlyMeta() meta {
	return meta{message: p.number, size: p.size, expires: p.expires}
}

// keepEarly numbers an entry, and lets the client read it.
func (p *publication) keepEarly(l *loop, t *target) engine.Offset {
	s := t.s
	offset := l.nextOffset(s, p.size)
	l.early = append(l.early, earlyEntry{p, t, offset})
	if s.reservation.unwritten == 0 {
		s.reservation.unwritten = offset
	}
	r := p.recentFor(t, offset, p.earlyMeta())
	s.mu.Lock()
	s.early = append(s.early, r)
	s.mu.Unlock()
	sink := s.holder.Load().sink
	if taker, ok := sink.(engine.Taker); !ok || !s.offer(taker, r) {
		sink.Wake()
	}
	return offset
}

// offer reports whether the holder has taken an early entry. The entry is in flight meanwhile, since its acknowledgement may come at once.
func (s *session) offer(to engine.Taker, r recent) bool {
	s.mu.Lock()
	if r.meta.shared && s.decline(&stored{recent: r}) {
		s.mu.Unlock()
		return false
	}
	s.noteInFlight(r.offset, r.meta)
	s.mu.Unlock()

	taken := to.Take(engine.Entry{Offset: r.offset, Message: r.message, Delivery: r.delivery})

	s.mu.Lock()
	defer s.mu.Unlock()
	if taken {
		s.sent = max(s.sent, r.offset)
	} else if s.sent < r.offset { // otherwise a Read has returned it
		delete(s.inflight, r.offset)
	}
	return taken
}

// isUnwritten reports whether an entry that was read has nothing in the store or the batch.
func (s *session) isUnwritten(o engine.Offset) bool {
	return s.reservation.unwritten != 0 && o >= s.reservation.unwritten
}

// writeEarlyEntries adds the early entries that have not been removed to the batch being built.
func (l *loop) writeEarlyEntries() {
	for _, e := range l.early {
		p, s := e.p, e.t.s
		s.reservation.unwritten = 0
		if s.isRemoved(e.offset) {
			continue
		}
		if key := (refKey{p.o.id, p.number}); l.refs.counts[key] == nil {
			p.writeApart(l, 1)
		} else {
			l.refs.hold(l.building, key)
		}
		record := p.entryFor(e.t, p.earlyMeta())
		l.writeEntry(s, e.offset, &record)
	}
	clear(l.early)
	l.early = l.early[:0]
}

// readEarly appends the early entries from an offset above s.durable on. The caller holds mu.
func (s *session) readEarly(from engine.Offset, dst []engine.Entry) []engine.Entry {
	for ; len(dst) < cap(dst); from++ {
		i := int(from - s.durable - 1)
		if i >= len(s.early) || s.early[i].offset != from {
			break
		}
		dst = s.read(dst, stored{recent: s.early[i]})
	}
	return dst
}

// takeEarly removes an entry that has become durable from the early ones, if it is one. The caller holds mu.
func (s *session) takeEarly(o engine.Offset) (_ recent, found bool) {
	if len(s.early) == 0 || s.early[0].offset != o {
		return recent{}, false
	}
	r := s.early[0]
	s.early[0] = recent{}
	s.early = s.early[1:]
	if len(s.early) == 0 {
		s.early = nil
	}
	return r, true
}

// cursorToStore returns the cursor that a batch must write. The reservation in that cursor takes effect with the commit.
func (s *session) cursorToStore(b *batch) cursor {
	c := s.cursor
	if !s.reservation.wanted {
		return c
	}
	c.next += offsetsAhead
	if b.sync {
		b.finishers = append(b.finishers, reserving{s, c.next})
	}
	return c
}

// reserving is the finisher of a cursor that is stored ahead.
type reserving struct {
	s     *session
	below engine.Offset
}

func (r reserving) finish(_ *loop, err error) {
	if err == nil && r.s.reservation.wanted {
		r.s.reservation.below = r.below
	}
}

// unreserveOffsets causes the true cursor to be stored again, because the client has left.
func (l *loop) unreserveOffsets(s *session) {
	if s.reservation.wanted {
		s.reservation.wanted, s.reservation.below = false, 0
		l.touch(s)
	}
}
