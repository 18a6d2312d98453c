package embedded

import (
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// run keeps a publication: it numbers its entries and writes all of it into the
// batch being built.
func (p *publication) run(l *loop) {
	l.building.charge(p.o, p.cost)
	switch {
	case l.failed() != nil:
		p.refuse(l, l.failed())
		return
	case p.o.importing.Load():
		p.refuse(l, errImporting())
		return
	case p.from == nil && p.received == 0 && p.o.refuseTopic(p.topic) != nil:
		p.refuse(l, engine.LayoutError())
		return
	case p.from != nil && !p.from.held():
		// Whoever sent it was taken over or dropped in the meantime.
		p.refuse(l, engine.ErrLost)
		return
	case p.sealed != nil && p.drops != p.o.drops.Load():
		// What it was sealed with may be gone.
		p.refuse(l, errs.Wrap(errs.NotFound, engine.ErrDropped, "the organisation was deleted"))
		return
	}
	if err := p.crowd(l); err != nil {
		p.refuse(l, err)
		return
	}
	p.recheckRights()
	p.keep(l)
	if p.shared {
		p.rechoose(l)
	}
	if p.packetID != 0 && !p.from.s.gone {
		s := p.from.s
		if s.received == nil {
			s.received = map[uint16]struct{}{}
		}
		s.received[p.packetID] = struct{}{}
		l.key = receivedKey(l.key[:0], s.o.id, s.number, p.packetID)
		l.value = appendReceived(l.value[:0], p.origin)
		l.building.set(l.key, l.value)
	}
	if p.retains {
		p.keepRetained(l)
	}
	if !p.hasEarly {
		p.written()
	}
	if p.wait {
		l.noteStored(p.origin)
		l.wait(p)
	} else {
		l.after(p)
	}
}

// refuse tells that nothing was kept, once all before it is finished.
func (p *publication) refuse(l *loop, err error) {
	p.unreserve()
	p.refused, p.delayed = true, false
	if p.packetID != 0 {
		p.from.refused.add(p.packetID) // before its publisher hears of it
	}
	l.after(&refusal{p, err})
}

type refusal struct {
	p   *publication
	err error
}

func (r *refusal) finish(l *loop, _ error) { r.p.finish(l, r.err) }

// keep writes the queue entries. A message that one session needs stands in the
// entry; one that several need, or that may go to another member of a group, is written apart.
func (p *publication) keep(l *loop) {
	p.offsets = p.one[:]
	if len(p.kept) != 1 {
		p.offsets = make([]engine.Offset, len(p.kept))
	}
	stored := 0
	for i := range p.kept {
		t := &p.kept[i]
		switch {
		case t.s.gone:
			t.s.unreserve(p.size)
			t.s.totals().add(-1, -p.size)
			p.delayed = false // another member of its group may wait for it
		case p.mayBeEarly(t):
			p.offsets[i], p.hasEarly = p.keepEarly(l, t), true
		default:
			stored++
			p.inline = stored == 1 && t.group == nil
		}
	}
	if stored > 0 && !p.inline {
		p.writeApart(l, stored)
	}
	for i := range p.kept {
		if t := &p.kept[i]; !t.s.gone && p.offsets[i] == 0 {
			p.offsets[i] = p.keepFor(l, t)
		}
	}
}

// writeApart writes the message under a key of its own, for so many entries.
func (p *publication) writeApart(l *loop, entries int) {
	l.key = numberKey(l.key[:0], keyMessage, p.o.id, p.number)
	r := sealedRecord{message: p.number, expires: p.expires, sealed: p.sealed}
	l.value = r.append(l.value[:0])
	l.building.set(l.key, l.value)
	l.refs.add(l.building, refKey{p.o.id, p.number}, entries)
}

// rechoose gives the message to another member of each group whose chosen one has ended meanwhile.
func (p *publication) rechoose(l *loop) {
	for _, t := range p.kept {
		if t.group != nil && t.s.gone {
			h := handover{o: p.o}
			h.give(l, parcel{group: t.group.key, message: p.message, number: p.number, sealed: p.sealed})
			t.s.noteDiscarded(h.discarded)
		}
	}
}

// keepFor writes the entry of one session.
func (p *publication) keepFor(l *loop, t *target) engine.Offset {
	t.s.backfill.precede(l, p)
	e := p.entryFor(t, p.metaFor(t.s))
	o, packing := l.queueEntry(t.s, &e)
	p.packing = packing
	return o
}

// entryFor returns the record of the entry in one queue.
func (p *publication) entryFor(t *target, m meta) entryRecord {
	e := entryRecord{meta: m, qos: min(p.qos, t.qos), retain: p.retain && t.rap, ids: t.ids}
	if m.inline {
		e.sealed = p.sealed
	}
	if t.group != nil {
		e.group = t.group.key
	}
	return e
}

// recentFor returns the same entry as it is kept in memory.
func (p *publication) recentFor(t *target, o engine.Offset, m meta) recent {
	m.shared = t.group != nil
	how := engine.Delivery{QoS: min(p.qos, t.qos), Retain: p.retain && t.rap, IDs: t.ids}
	return recent{offset: o, message: p.message, meta: m, delivery: how}
}

// queueEntry writes the next entry of a queue, in which room is reserved. It
// returns the pack that the entry is in, or nil.
func (l *loop) queueEntry(s *session, e *entryRecord) (engine.Offset, *packing) {
	offset := l.nextOffset(s, e.size)
	if e.packable() {
		return offset, l.pack(s, offset, e)
	}
	l.writeEntry(s, offset, e)
	return offset, nil
}

// nextOffset counts one more entry in a queue, and returns its offset.
func (l *loop) nextOffset(s *session, size int64) engine.Offset {
	offset := s.cursor.next
	s.cursor.next++
	s.cursor.count++
	s.cursor.bytes += size
	if h := s.holder.Load(); h != nil {
		h.newest.Store(uint64(offset))
	}
	l.touch(s)
	return offset
}

// writeEntry writes an entry under a key of its own.
func (l *loop) writeEntry(s *session, o engine.Offset, e *entryRecord) {
	l.key = queueKey(l.key[:0], s.o.id, s.number, o)
	l.value = e.append(l.value[:0])
	l.building.set(l.key, l.value)
	l.index(e.expires, l.key)
}

func (p *publication) meta() meta {
	m := meta{message: p.number, inline: p.inline, size: p.size, expires: p.expires}
	if p.packing != nil {
		m.pack = p.packing.pack
	}
	return m
}

// metaFor returns the meta of the entry in one queue. A route decides itself about expired messages.
func (p *publication) metaFor(s *session) meta {
	m := p.meta()
	if s.route {
		m.expires = 0
	}
	return m
}

// index notes when what stands at key is to be looked at by the sweeper.
func (l *loop) index(expires int64, key []byte) {
	if expires == 0 {
		return
	}
	l.key2 = expiryKey(l.key2[:0], expires, key)
	l.building.set(l.key2, nil)
	if b := l.building; b.expiry == 0 || expires < b.expiry {
		b.expiry = expires
	}
}

// keepRetained writes the retained message of the topic, or removes it.
func (p *publication) keepRetained(l *loop) {
	l.key = retainedKey(l.key[:0], p.o.id, p.topic.String())
	if len(p.message.Payload) == 0 {
		l.building.delete(l.key) // [MQTT-3.3.1-6]
		l.storeRetained(p.o, p.slot, 0, 0)
		return
	}
	l.storeRetained(p.o, p.slot, p.retainedSize(), p.expires)
	r := sealedRecord{message: p.number, expires: p.expires, sealed: p.sealed}
	l.value = r.append(l.value[:0])
	l.building.set(l.key, l.value)
	l.index(p.expires, l.key)
}

// finish makes a durable publication visible and tells its publisher.
func (p *publication) finish(l *loop, err error) {
	if p.retains {
		p.o.retained.Lock()
		if p.o.retained.pending[p.topic.String()] == p {
			delete(p.o.retained.pending, p.topic.String())
		}
		p.o.retained.leave(p.topic.String(), p.slot)
		p.o.retained.Unlock()
	}
	if err == nil {
		p.show(l)
	}
	done := p.done
	p.forget()
	tell(done, err)
}

func (p *publication) show(l *loop) {
	for i, o := range p.offsets {
		if o == 0 {
			continue
		}
		t := &p.kept[i]
		if t.s.visible(p.recentFor(t, o, p.metaFor(t.s)), p.message != nil) {
			l.wakeUp(t.s)
		}
	}
	if p.packetID != 0 {
		p.deliver(p.message)
	}
}

// wakeUp has the holder of s woken at the end of the batch that is being finished.
func (l *loop) wakeUp(s *session) {
	if b := l.finishing; b != nil && !s.waking && s.holder.Load() != nil {
		s.waking = true
		b.woken = append(b.woken, s)
	}
}

// A barrier is told when all before it is durable.
type barrier struct{ done func(error) }

func (b *barrier) run(l *loop)               { l.wait(b) }
func (b *barrier) finish(_ *loop, err error) { tell(b.done, err) }

func (l *loop) barrier(done func(error)) {
	if !l.follow(&barrier{done}) {
		tell(done, errClosed())
	}
}

// packetForget forgets a packet identifier, for PUBREL.
type packetForget struct {
	h        *handle
	packetID uint16
	done     func(error)
	delayed  bool
}

func (f *packetForget) isDelayed() bool { return f.delayed }

// Forget removes a recorded packet identifier.
func (h *handle) Forget(packetID uint16, done func(error)) {
	delete(h.received, packetID)
	if !h.s.persistent {
		tell(done, nil)
		return
	}
	l, f := h.s.o.e.loop, &packetForget{h: h, packetID: packetID, done: done}
	var taken bool
	switch {
	case f.isCatchingUp():
		f.delayed = true
		taken = l.delay(f)
		l.runDelayed()
	case packetID != 0 && h.paced:
		f.delayed = true
		taken = l.delay(f)
	default:
		taken = l.follow(f)
	}
	if !taken {
		tell(done, errClosed())
	}
}

// isCatchingUp reports whether a part of the server only waits until it can read all that was published.
func (f *packetForget) isCatchingUp() bool {
	return f.packetID == 0 && f.h.s.id.Owner.Kind == auth.System
}

func (f *packetForget) run(l *loop) {
	s := f.h.s
	if !f.h.held() {
		l.after(&told{f.done, engine.ErrLost})
		return
	}
	if f.isCatchingUp() && s.durable == s.cursor.next-1 {
		f.finish(l, l.failed())
		return
	}
	if _, ok := s.received[f.packetID]; ok {
		delete(s.received, f.packetID)
		s.takeOrigin(f.packetID)
		l.key = receivedKey(l.key[:0], s.o.id, s.number, f.packetID)
		l.building.delete(l.key)
	}
	l.wait(f)
}

func (f *packetForget) finish(_ *loop, err error) {
	if err != nil {
		err = fmt.Errorf("forget packet identifier: %w", err)
	}
	tell(f.done, err)
}

// told passes an error on at the end of a batch, whatever became of that.
type told struct {
	done func(error)
	err  error
}

func (t *told) finish(_ *loop, _ error) { tell(t.done, t.err) }
