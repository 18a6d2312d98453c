package embedded

import (
	"context"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Read appends queued entries. A session that keeps up is served from memory.
func (h *handle) Read(ctx context.Context, after engine.Offset, dst []engine.Entry) ([]engine.Entry, error) {
	s := h.s
	if s.backfillDue.Load() && h.held() {
		if err := h.continueBackfill(ctx); err != nil {
			return dst, err
		}
	}
	from := after + 1
	s.mu.Lock()
	defer s.mu.Unlock()
	if !h.held() {
		return dst, engine.ErrLost
	}
	for len(dst) < cap(dst) {
		from = max(from, s.low)
		if from > s.durable {
			return s.readEarly(from, dst), nil
		}
		if len(s.tail) > 0 && s.tail[0].offset <= from {
			dst, from = s.readTail(from, dst)
			continue
		}
		if s.ahead != nil {
			dst, from = s.readAhead(from, dst)
			continue
		}
		upto := s.durable
		if len(s.tail) > 0 {
			upto = s.tail[0].offset - 1
		}
		sent := s.sent
		s.mu.Unlock()
		found, next, err := s.readDisk(ctx, from, upto, sent, cap(dst)-len(dst))
		s.mu.Lock()
		if err != nil {
			return dst, err
		}
		if !h.held() {
			return dst, engine.ErrLost
		}
		found = s.there(found)
		n := min(len(found), cap(dst)-len(dst))
		for _, r := range found[:n] {
			dst = s.read(dst, r)
		}
		if n < len(found) {
			s.keepAhead(found[n:], found[n-1].offset+1, next)
			next = found[n-1].offset + 1 // dst has room left if entries were dropped
		}
		from = next
	}
	return dst, nil
}

// A stored entry is one as it was found.
type stored struct {
	recent
	released bool
}

// read appends an entry and notes that it is going out, unless it was dropped
// since it was found. The caller holds mu.
func (s *session) read(dst []engine.Entry, r stored) []engine.Entry {
	if r.offset < s.low || s.cuts.has(r.offset) {
		return dst
	}
	if r.meta.shared && s.decline(&r) {
		return dst
	}
	s.noteInFlight(r.offset, r.meta)
	e := engine.Entry{
		Offset: r.offset, Message: r.message, Delivery: r.delivery,
		Sent: r.offset <= s.sent, Released: r.released, StaleID: r.offset <= s.staleIDsUpTo,
	}
	s.sent = max(s.sent, r.offset)
	return append(dst, e)
}

// noteInFlight lets the holder acknowledge an entry. The caller holds mu.
func (s *session) noteInFlight(o engine.Offset, m meta) {
	if s.inflight == nil {
		s.inflight = map[engine.Offset]meta{}
	}
	s.inflight[o] = m
}

// readTail reads from memory. The caller holds mu.
func (s *session) readTail(from engine.Offset, dst []engine.Entry) ([]engine.Entry, engine.Offset) {
	now := millis(s.o.e.now())
	i := int(from - s.tail[0].offset)
	for ; i < len(s.tail) && len(dst) < cap(dst); i++ {
		r := &s.tail[i]
		from = r.offset + 1
		if r.meta.expires != 0 && r.meta.expires <= now && r.offset > s.sent {
			s.o.e.loop.follow(&removal{s: s, offset: r.offset, meta: r.meta})
			continue
		}
		dst = s.read(dst, stored{recent: *r})
	}
	var size int64
	for k := range i {
		size += s.tail[k].meta.size
		s.tail[k] = recent{}
	}
	s.tail = s.tail[i:]
	s.tailSize -= size
	s.o.e.recent.Add(-size)
	if len(s.tail) == 0 {
		s.tail = nil
	}
	return dst, from
}

// readDisk reads n entries, or all there are, and some that come after them. It
// returns where to go on.
func (s *session) readDisk(ctx context.Context, from, upto, sent engine.Offset, n int) (found []stored, next engine.Offset, err error) {
	e := s.o.e
	done, err := e.read()
	if err != nil {
		return nil, from, err
	}
	defer done()
	// One state for entries and messages: they may be removed meanwhile.
	snapshot := e.db.NewSnapshot()
	defer snapshot.Close()
	w, err := s.walk(ctx, snapshot, from, upto)
	if err != nil {
		return nil, from, err
	}
	defer func() {
		if cerr := w.close(); err == nil && len(found) == 0 { // otherwise who reads on will hear of it
			err = cerr
		}
	}()
	most, size := maxAhead, int64(0)
	if e.recent.Load() > e.limits.Recent/2 { // the rest is for those who keep up
		most = n
	}
	now := millis(e.now())
	for len(found) < n || len(found) < most && size < maxAheadBytes {
		if err := ctx.Err(); err != nil {
			return nil, from, err
		}
		if !w.next() {
			if w.err == nil {
				from = upto + 1
			}
			return found, from, nil
		}
		entry, err := s.entryAt(ctx, snapshot, w, now, sent)
		if err != nil {
			if len(found) > 0 {
				return found, from, nil // who reads on will hear of it
			}
			return nil, from, err
		}
		from = entry.offset + 1
		if entry.over(now, sent) {
			e.loop.follow(&removal{s: s, offset: entry.offset, meta: entry.meta})
			continue
		}
		found = append(found, entry)
		size += entry.meta.size
	}
	return found, from, nil
}

// entryAt returns the entry that a walk is at, with its message unless that is over.
func (s *session) entryAt(ctx context.Context, from pebble.Reader, w *walk, now int64, sent engine.Offset) (stored, error) {
	r := &w.entry
	entry := stored{recent: recent{offset: w.offset, meta: r.meta}, released: r.released}
	entry.delivery = engine.Delivery{QoS: r.qos, Retain: r.retain, IDs: r.ids}
	if r.released || entry.over(now, sent) {
		return entry, nil
	}
	var err error
	if entry.message, err = s.o.open(ctx, from, r); err != nil {
		return stored{}, fmt.Errorf("read queue: entry %d: %w", w.offset, err)
	}
	return entry, nil
}

// open returns the message of an entry.
func (o *org) open(ctx context.Context, from pebble.Reader, r *entryRecord) (*engine.Message, error) {
	sealed := r.sealed
	if !r.inline {
		v, closer, err := from.Get(numberKey(nil, keyMessage, o.id, r.message))
		if err != nil {
			return nil, fmt.Errorf("read message: %w", err)
		}
		defer closer.Close()
		rec, err := parseSealed(v)
		if err != nil {
			return nil, err
		}
		sealed = rec.sealed
	}
	return o.unseal(ctx, r.message, sealed)
}

// unseal opens a sealed message.
func (o *org) unseal(ctx context.Context, number uint64, sealed []byte) (*engine.Message, error) {
	s, err := o.seal(ctx)
	if err != nil {
		return nil, err
	}
	plain, err := s.Open(nil, sealed, additional(sealMessage, o.name, number))
	if err != nil {
		return nil, fmt.Errorf("open sealed message: %w", err)
	}
	m, err := parseMessage(o.name, plain)
	if err == nil && m.Received != 0 {
		m.Sequence = number
	}
	return m, err
}

// Ack removes an entry that was read and not acknowledged yet.
func (h *handle) Ack(o engine.Offset) {
	if !h.s.persistent {
		h.ackTicket(o)
		return
	}
	m, ok := h.take(o, false)
	if !ok {
		return
	}
	l, r, crowded := h.s.o.e.loop, &removal{s: h.s, h: h, offset: o, meta: m}, h.s.crowded()
	if h.s.id.Owner.Kind == auth.System && !crowded {
		l.delay(r)
	} else if !l.inPlace(r, true) { // publishers may need the room before the commit
		l.give(r, crowded)
	}
}

// crowded reports whether the queue is about to be full: then publishers may wait
// for the room that an acknowledgement makes.
func (s *session) crowded() bool {
	return s.count.Load() > s.most.Load()-together || s.bytes.Load() > s.mostBytes.Load()/8*7
}

// Release records that PUBREC was received.
func (h *handle) Release(o engine.Offset, done func(error)) {
	m, ok := h.take(o, true)
	switch {
	case !h.held():
		tell(done, engine.ErrLost)
	case !ok:
		h.s.o.e.loop.barrier(done) // it is released, or was never there
	case !h.s.o.e.loop.follow(&release{h: h, offset: o, meta: m, done: done}):
		tell(done, errClosed())
	}
}

// take returns what is known of an entry in flight, and forgets it or, if it is
// to be released, its message.
func (h *handle) take(o engine.Offset, release bool) (meta, bool) {
	s := h.s
	s.mu.Lock()
	defer s.mu.Unlock()
	m, ok := s.inflight[o]
	if !ok || !h.held() {
		return m, false
	}
	if !release {
		delete(s.inflight, o)
		return m, true
	}
	if m.message == 0 {
		return m, false
	}
	s.inflight[o] = meta{}
	return m, true
}

// A removal removes an entry that was acknowledged, or that Read passed over
// because it had expired and was never sent. Nobody waits for it.
type removal struct {
	s      *session
	h      *handle // nil: it was passed over
	offset engine.Offset
	meta   meta
}

func (r *removal) run(l *loop) {
	if r.h != nil && !r.h.held() {
		return
	}
	l.remove(r.s, r.offset, r.meta)
}

// isDelayed is false if retained messages wait for the room. They are queued after the commit.
func (r *removal) isDelayed() bool { return r.s.backfill == nil }

// isSent reports whether an entry may have been sent: then it is the receiver's
// to end it, even if it expires [MQTT-3.3.2-5].
func (s *session) isSent(o engine.Offset) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return o <= s.sent
}

// remove takes an entry out of its queue, unless that was done before.
func (l *loop) remove(s *session, o engine.Offset, m meta) {
	if s.isRemoved(o) || s.gone || o >= s.cursor.next {
		return
	}
	if s.removed == nil {
		s.removed = map[engine.Offset]struct{}{}
	}
	s.removed[o] = struct{}{}
	l.erase(s, o, m)
}

func (s *session) isRemoved(o engine.Offset) bool {
	_, removed := s.removed[o]
	return removed || o < s.cursor.low || s.cuts.has(o)
}

// erase deletes an entry that was just marked as removed.
func (l *loop) erase(s *session, o engine.Offset, m meta) {
	switch {
	case s.isUnwritten(o):
		s.uncount(m.size)
	case m.pack.n > 1:
		l.removePacked(s, o, m)
		l.unkeep(s, o, m)
	default:
		l.removeKey(s, o)
		l.unkeep(s, o, m)
	}
	s.cursor.count--
	s.count.Add(-1)
	s.totals().queued.Add(-1)
	s.advance(l)
	l.touch(s)
}

// unkeep gives up what an entry keeps of its message.
func (l *loop) unkeep(s *session, o engine.Offset, m meta) {
	if m.message == 0 {
		return
	}
	if m.expires != 0 {
		l.key = queueKey(l.key[:0], s.o.id, s.number, o)
		l.key2 = expiryKey(l.key2[:0], m.expires, l.key)
		l.building.delete(l.key2)
	}
	if !m.inline {
		l.refs.drop(l.building, refKey{s.o.id, m.message})
	}
	s.uncount(m.size)
}

// uncount takes the bytes of a message out of the queue's totals.
func (s *session) uncount(size int64) {
	s.cursor.bytes -= size
	s.bytes.Add(-size)
	s.totals().queuedBytes.Add(-size)
}

// release is what Release does.
type release struct {
	h      *handle
	offset engine.Offset
	meta   meta
	done   func(error)
}

func (r *release) run(l *loop) {
	s := r.h.s
	if !r.h.held() {
		l.after(&told{r.done, engine.ErrLost})
		return
	}
	if !s.isRemoved(r.offset) {
		l.unkeep(s, r.offset, r.meta)
		e := entryRecord{released: true, qos: 2}
		l.key = queueKey(l.key[:0], s.o.id, s.number, r.offset)
		l.value = e.append(l.value[:0])
		l.building.set(l.key, l.value)
		l.touch(s)
	}
	l.wait(r)
}

func (r *release) finish(_ *loop, err error) { tell(r.done, err) }

// advance moves the low end of the queue over what was removed, so that reading
// from the beginning does not walk over it.
func (s *session) advance(l *loop) {
	c := &s.cursor
	if c.count == 0 {
		c.low, s.removed, s.nextSeek = c.next, nil, 0
	}
	for {
		if s.cuts.has(c.low) {
			c.low = s.cuts[s.cuts.find(c.low)].next
			continue
		}
		if _, ok := s.removed[c.low]; !ok {
			break
		}
		delete(s.removed, c.low)
		c.low++
	}
	if len(s.removed) > max(s.nextSeek, 1024) {
		// Entries below may be gone since before the store was opened.
		c.low = l.seek(s)
		for o := range s.removed {
			if o < c.low {
				delete(s.removed, o)
			}
		}
		s.nextSeek = 2 * len(s.removed)
	}
	s.mu.Lock()
	s.low = c.low
	if len(s.cuts) > 0 {
		s.cuts = slices.Delete(s.cuts, 0, s.cuts.find(c.low))
	}
	s.mu.Unlock()
}

// seek returns the offset of the first entry that is not removed.
func (l *loop) seek(s *session) engine.Offset {
	low := s.cursor.low
	if l.failed() != nil || low > s.durable {
		return low
	}
	w, err := s.walk(context.Background(), l.e.db, low, s.durable)
	if err != nil {
		return low
	}
	found := s.durable + 1
	for w.next() {
		if !s.isRemoved(w.offset) {
			found = w.offset
			break
		}
	}
	if w.close() != nil {
		return low
	}
	return found
}
