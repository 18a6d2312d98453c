package embedded

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A publication is a message on its way to disk.
type publication struct {
	o      *org
	from   *handle // nil: a sender without a session
	sender auth.Principal
	done   func(error)
	number uint64
	size   int64 // of the message, as queues count it
	cost   int   // what it counts against Limits.Pending
	drops  int64 // of the organisation, before it was sealed

	expires  int64
	received int64 // of a message that was delivered before; 0: now
	retain   bool  // as published
	qos      byte  // as published
	retains  bool  // it is, or clears, the retained message of its topic
	topic    topic.Name
	packetID uint16         // to be recorded; 0: none
	origin   *engine.Origin // to be recorded; nil: none

	slot    *slot           // with retains
	message *engine.Message // a copy, if somebody needs one from memory; nil otherwise
	sealed  []byte          // valid until written, and of a retained one until it is forgotten
	sealing *sealing        // where it is
	kept    []target        // sessions that queue it; room is reserved in each
	crowded []target        // sessions that are to queue it, or to end if there is no room
	live    []target        // sessions that get it when it is durable: QoS 2 only
	more    []target        // likewise
	missed  []missedDrop    // of the sessions that have no room, and do not refuse it
	shared  bool            // a group has chosen one of kept or crowded

	restrictions uint64 // of the organisation, before it was addressed

	neverRefused bool  // see engine.Message
	yielding     int64 // entries that it has added to org.yielding until it is finished

	refused  bool            // nothing of it is kept; of the loop
	inline   bool            // the message stands in its only entry
	packing  *packing        // with others, in here; nil: it does not
	offsets  []engine.Offset // of the entries in kept; 0: none
	one      [1]engine.Offset
	wait     bool
	delayed  bool // see mayDelay
	hasEarly bool // some of its entries are early
}

// Publish routes a message of a sender without a session.
func (e *Engine) Publish(ctx context.Context, m *engine.Message, done func(error)) {
	o, err := e.org(m.PartitionID())
	if err == nil && !isStored(m) {
		err = o.refuseTopic(m.Topic)
	}
	if err != nil {
		tell(done, err)
		return
	}
	o.publish(ctx, nil, o.match(m.Topic, nil, 0), m, 0, done)
}

// Publish routes a message.
func (h *handle) Publish(ctx context.Context, m *engine.Message, packetID uint16, done func(error)) {
	h.paced = m.Paced
	switch o := h.s.o; {
	case !h.held():
		tell(done, engine.ErrLost)
	case m.Org != o.name:
		tell(done, errs.E(errs.Denied, "a message must stay in its organisation"))
	case packetID != 0 && h.s.persistent && isStored(m):
		h.s.takeOrigin(packetID) // its node repeats it, so its client need not
		o.publish(ctx, h, h.match(m.Topic), m, packetID, done)
	case packetID != 0 && h.s.persistent && h.recorded(packetID):
		h.repeatResent(m, packetID)
		o.e.loop.barrier(done)
	default:
		if !h.s.persistent {
			packetID = 0
		}
		h.publishOwn(ctx, m, packetID, done)
	}
}

// recorded reports whether the message with a packet identifier was received
// before. One that was refused was not: what has its identifier now is another.
func (h *handle) recorded(packetID uint16) bool {
	for _, id := range h.refused.take() {
		delete(h.received, id)
	}
	_, ok := h.received[packetID]
	return ok
}

func tell(done func(error), err error) {
	if done != nil {
		done(err)
	}
}

// publish delivers m to whoever gets it from memory, and sends it to the loop
// if anything of it is to be kept.
func (o *org) publish(ctx context.Context, h *handle, to *match, m *engine.Message, packetID uint16, done func(error)) {
	if isStored(m) {
		repeat(h, to, m)
		tell(done, nil)
		return
	}
	if o.layout.Load().Count > 1 {
		o.meter.count(m)
	}
	if m.QoS == 0 {
		h.awaitOffsets(ctx, to)
	}
	if !m.Retain && packetID == 0 && (m.QoS == 0 || len(to.kept)+len(to.groups) == 0) {
		o.pass(ctx, h, to, m)
		tell(done, nil)
		return
	}
	p := publications.Get().(*publication)
	*p = publication{
		o: o, from: h, done: done, topic: m.Topic, size: m.QueuedSize(), expires: millis(m.Expires),
		retain: m.Retain, qos: m.QoS, retains: m.Retain, packetID: packetID, wait: m.QoS > 0, origin: m.Origin,
		neverRefused: m.NeverRefused,
	}
	if err := p.address(to, m); err != nil {
		p.forget()
		tell(done, err)
		return
	}
	if !p.retains && packetID == 0 && len(p.kept)+len(p.crowded) == 0 {
		p.countMissed()
		p.deliver(m)
		p.forget()
		tell(done, nil)
		return
	}
	if err := p.prepare(ctx, m); err != nil {
		p.unreserve()
		p.forget()
		tell(done, err)
		return
	}
	p.countMissed()
	var missed []*session
	if packetID == 0 {
		// A QoS 2 message is delivered when its identifier is recorded, so that
		// it is delivered once; any other goes out now.
		missed = p.deliver(m)
	} else {
		if h.received == nil {
			h.received = map[uint16]struct{}{}
		}
		h.received[packetID] = struct{}{}
	}
	if h != nil && len(p.kept)+len(p.crowded) > 0 {
		h.hasQueued, h.awaitsOffsets = true, true
	}
	p.delayed = p.mayDelay(m)
	p.send()
	keepMissed(ctx, h, missed, m)
}

// pass delivers a message that its publisher does not need kept. It does not allocate while all sessions are held.
func (o *org) pass(ctx context.Context, h *handle, to *match, m *engine.Message) {
	deliverAll(nil, to.live, m)
	if m.QoS > 0 {
		return
	}
	keepMissed(ctx, h, deliverAll(h, to.kept, m), m)
	for _, g := range to.groups {
		g.pass(m, h)
	}
}

// deliverAll returns the sessions that must queue a message with QoS 0, because nobody holds them. from is as in target.deliver.
func deliverAll(from *handle, to []target, m *engine.Message) (missed []*session) {
	for i := range to {
		if !to[i].deliver(from, m) && m.QoS == 0 && to[i].s.keepQoS0.Load() {
			missed = append(missed, to[i].s)
		}
	}
	return missed
}

func (p *publication) deliver(m *engine.Message) (missed []*session) {
	var from *handle
	if m.QoS == 0 {
		from = p.from
	}
	deliverAll(nil, p.live, m)
	missed = deliverAll(from, p.more, m)
	p.live, p.more = nil, nil
	return missed
}

// mayWait is called before the publisher has to wait.
func (p *publication) mayWait() {
	if p != nil && p.from != nil && p.from.mayWait != nil {
		p.from.mayWait()
	}
}

// What a publication needs is lent, from Publish to the end of its batch.
var (
	publications = sync.Pool{New: func() any { return new(publication) }}
	sealings     = sync.Pool{New: func() any { return new(sealing) }}
	plaintexts   = sync.Pool{New: func() any { return new(plaintext) }}
)

// A sealing is the space for a sealed message.
type sealing struct{ sealed []byte }

// A plaintext is the space for what is to be sealed. It is given back at once, so it stays in one core's cache.
type plaintext struct{ message, additional []byte }

// maxSealing bounds the space that is kept for the next message.
const maxSealing = 64 << 10

// seal seals the message.
func (p *publication) seal(s Sealer, m *engine.Message) {
	plain := plaintexts.Get().(*plaintext)
	plain.message = appendMessage(plain.message[:0], m)
	plain.additional = appendAdditional(plain.additional[:0], sealMessage, p.o.name, p.number)
	x := sealings.Get().(*sealing)
	x.sealed = s.Seal(x.sealed[:0], plain.message, plain.additional)
	p.sealed, p.sealing = x.sealed, x
	if cap(plain.message) <= maxSealing {
		plaintexts.Put(plain)
	}
}

// written says that what was sealed is in a batch, or not to be in any. What is
// retained is not lent: whoever subscribes meanwhile may take it from memory.
func (p *publication) written() {
	if p.retains {
		return
	}
	x := p.sealing
	p.sealing, p.sealed = nil, nil
	if x != nil && cap(x.sealed) <= maxSealing {
		sealings.Put(x)
	}
}

// forget says that nobody has p any more.
func (p *publication) forget() {
	if p.yielding > 0 {
		p.o.yielding.add(-p.yielding, -p.yielding*p.size)
	}
	p.written()
	*p = publication{}
	publications.Put(p)
}

// prepare checks that the message can be kept, waits for its turn and seals it.
func (p *publication) prepare(ctx context.Context, m *engine.Message) error {
	e := p.o.e
	if err := e.health.refusal(); err != nil && !(p.frees(m) && errors.Is(err, engine.ErrDiskFull)) {
		return err
	}
	if p.o.sealer.Load() == nil {
		p.mayWait()
	}
	if _, err := p.o.seal(ctx); err != nil {
		return err // asked here as well: a key that is long in coming takes up no room
	}
	stamped := *m
	stamped.Received = cmp.Or(p.received, millis(e.now()))
	m = &stamped
	p.cost = 256 + int(p.size) + 96*(len(p.kept)+len(p.crowded))
	if err := e.loop.admit(ctx, p.o, p.cost, p); err != nil {
		return err
	}
	if len(p.kept)+len(p.crowded) > 0 || p.retains && len(m.Payload) > 0 {
		p.drops = p.o.drops.Load()
		s, err := p.o.seal(ctx)
		if err != nil {
			e.loop.readmit(p.o, p.cost)
			return err
		}
		p.number = e.number()
		p.seal(s, m)
	}
	if p.retains {
		if err := p.reserveRetained(ctx, len(m.Payload) > 0); err != nil {
			e.loop.readmit(p.o, p.cost)
			return err
		}
	}
	if p.retains || p.packetID != 0 || p.shared || p.heldTarget() {
		p.message = cloneMessage(m)
		if m.Received != 0 {
			p.message.Sequence = p.number
		}
	}
	return nil
}

// frees reports whether all that is kept of the message is that a retained one
// is removed: that goes on when the disk is full.
func (p *publication) frees(m *engine.Message) bool {
	return p.retains && len(m.Payload) == 0 && p.packetID == 0 && len(p.kept)+len(p.crowded) == 0
}

// reserveRetained makes room for the retained message: before anybody gets it,
// for what is refused to its publisher goes to nobody.
func (p *publication) reserveRetained(ctx context.Context, stays bool) (err error) {
	if p.slot, err = p.o.enter(ctx, p.topic.String(), p); err != nil || !stays {
		return err
	}
	if err = p.o.reserveRetained(p.slot, p.retainedSize()); err != nil {
		p.o.leave(p.topic.String(), p.slot)
	}
	return err
}

func (p *publication) retainedSize() int64 { return retainedSize(p.topic.String(), p.sealed) }

// heldTarget reports whether a session that queues the message is held, and so
// will read it at once.
func (p *publication) heldTarget() bool {
	for i := range p.kept {
		if p.kept[i].s.holder.Load() != nil {
			return true
		}
	}
	return false
}

// send hands the publication to the loop. done is p's from here on, and p the
// loop's once it is in the queue.
func (p *publication) send() {
	o, done, wait, retains := p.o, p.done, p.wait, p.retains
	l := o.e.loop
	if !wait {
		p.done = nil
	}
	if retains {
		o.retained.Lock()
		o.retained.pending[p.topic.String()] = p
	}
	hurry := p.delayed && hasConnectedClient(p.kept)
	var ok bool
	if p.delayed {
		ok = l.delay(p)
	} else {
		ok = l.follow(p)
	}
	if retains {
		if !ok {
			delete(o.retained.pending, p.topic.String())
			o.retained.leave(p.topic.String(), p.slot)
		}
		o.retained.Unlock()
	}
	switch {
	case !ok:
		p.unreserve()
		l.readmit(o, p.cost)
		p.forget()
		tell(done, errClosed())
	case !wait:
		tell(done, nil)
	case hurry:
		l.runDelayed()
	}
}
