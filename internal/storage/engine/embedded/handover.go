package embedded

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// When a member's session ends, its share of a group's messages goes to the other members (MQTT 5, 4.8.2).
//
// A queue entry that came through a group has the group's key, and its message is stored separately. So it moves
// in one commit that deletes the old entry and writes a new one, and a crash neither loses nor duplicates it.
// The sweeper does that while it removes the queue. Messages from memory move in the same way, after they have
// been sealed.

// A parcel is a message that a group is to give to another member.
type parcel struct {
	group   groupKey
	message *engine.Message
	number  uint64
	sealed  []byte // nil: the message is stored under its number already
}

// A member without a queue gets a stored backlog only as fast as it acknowledges, since it has to hold it in memory.
const (
	handoverWindow      = 256
	handoverWindowBytes = 1 << 20
)

// A handover gives parcels to their groups within one batch.
type handover struct {
	o     *org
	paced bool
	from  uint64                    // the session whose queue is removed, or 0
	given map[*session]engine.Usage // to members without a queue, in this batch

	discarded int64 // messages that had not expired, and that no member could take
}

// give reports false if the parcel has to wait for its member. If there is no member, the parcel is discarded and counted.
func (h *handover) give(l *loop, p parcel) bool {
	if expired(p.message.Expires, l.e.now()) {
		return true
	}
	var to *member
	if g := h.o.groups[p.group]; g != nil {
		to, _ = g.choose(p.message, nil)
	}
	if to == nil {
		h.discarded++
		return true
	}
	if h.paced && !to.queues(p.message) && !h.hasRoom(to.s, p.message) {
		return false
	}
	l.giveTo(to, p)
	h.o.spareExpired(h.from)
	return true
}

// discardEvent returns the event for n shared messages of the session that no other member could take. It is that
// of a session with an expiry of 0. It does not name a deleted owner, who may have been erased.
func (s *session) discardEvent(n int64) quota.Event {
	event := s.limitEvent(quota.ClientSessionExpiry, 0, quota.Dropped, n)
	if s.ownerDropped {
		event.Principal, event.Client = "", ""
	}
	return event
}

// noteDiscarded lets the owner see that no other member could take n shared messages of the session.
func (s *session) noteDiscarded(n int64) {
	if n > 0 {
		s.o.e.limitLog.Add(s.discardEvent(n))
	}
}

// startDiscardCount has the sweeper count the shared messages that it discards with the queue of an ending session.
// The messages of an expired session are counted already.
func (s *session) startDiscardCount() {
	if len(s.groups) > 0 && s.o.expiredQueues[s.number] == nil {
		event := s.discardEvent(0)
		s.o.endedMembers[s.number] = &event
	}
}

// countDiscarded adds to the count of an ended member, if there is one.
func (o *org) countDiscarded(session uint64, n int64) {
	if lost := o.endedMembers[session]; lost != nil {
		lost.Count += n
	}
}

// reportDiscarded logs the count of an ended member whose queue is removed, if there is one.
func (o *org) reportDiscarded(session uint64) {
	lost := o.endedMembers[session]
	delete(o.endedMembers, session)
	if lost != nil && lost.Count > 0 {
		o.e.limitLog.Add(*lost)
	}
}

// giveTo gives a parcel to a member with the batch being built.
func (l *loop) giveTo(to *member, p parcel) {
	if to.queues(p.message) {
		l.queueParcel(to, p)
		return
	}
	l.wait(&handedOver{to.asTarget(), p.message})
}

// hasRoom counts a message against the window of a member without a queue, unless that is full.
func (h *handover) hasRoom(s *session, m *engine.Message) bool {
	given := h.given[s]
	if r := s.recipient.Load(); r != nil && r.stalled {
		return false
	}
	if s.backlog()+given.Queued >= handoverWindow || s.bytes.Load()+given.QueuedBytes >= handoverWindowBytes {
		return false
	}
	given.Add(engine.Usage{Queued: 1, QueuedBytes: m.QueuedSize()})
	if h.given == nil {
		h.given = map[*session]engine.Usage{}
	}
	h.given[s] = given
	return true
}

// queueParcel appends a parcel to a member's queue, even beyond its limit, because the publisher has already been answered.
func (l *loop) queueParcel(to *member, p parcel) {
	s, m, size := to.s, p.message, p.message.QueuedSize()
	if p.sealed != nil {
		record := sealedRecord{message: p.number, expires: millis(m.Expires), sealed: p.sealed}
		l.building.set(numberKey(nil, keyMessage, s.o.id, p.number), record.append(nil))
	}
	l.refs.hold(l.building, refKey{s.o.id, p.number})
	s.forceRoom(size)
	s.totals().add(1, size)
	entry := entryRecord{qos: min(m.QoS, to.qos), retain: m.Retain && to.rap, ids: to.ids, group: p.group}
	entry.meta = meta{message: p.number, size: size, expires: millis(m.Expires)}
	offset, _ := l.queueEntry(s, &entry)
	l.wait(&queued{s, offset})
}

// handedOver delivers a message to a member without a queue, once its former entry is gone for good.
type handedOver struct {
	to      target
	message *engine.Message
}

func (d *handedOver) finish(_ *loop, err error) {
	if err == nil {
		d.to.deliver(nil, d.message)
	}
}

// A memoryHandover is the sweeper's task to hand over the tickets of a session without a queue.
type memoryHandover struct {
	from  *session
	drops int64 // of the organisation, when the task was made
	left  []ticket

	notBefore time.Time
}

// handOver schedules tickets to be given to other members after a delay.
func (s *session) handOver(after time.Duration, tickets ...ticket) {
	o := s.o
	if len(tickets) > 0 {
		o.e.sweeper.addTask(&memoryHandover{from: s, drops: o.drops.Load(), left: tickets, notBefore: time.Now().Add(after)})
	}
}

func (t *memoryHandover) step(ctx context.Context) (progress, error) {
	o := t.from.o
	drops := o.drops.Load()
	if drops != t.drops {
		return taskDone, nil // the organisation is gone, and its key with it
	}
	if o.layout.Load().Paused || time.Now().Before(t.notBefore) {
		return taskWaits, nil
	}
	if err := o.fetchKey(ctx); err != nil {
		return taskWaits, err
	}
	sealer, err := o.seal(ctx)
	if err != nil {
		return taskWaits, err
	}
	var parcels []parcel
	for size := int64(0); len(parcels) < min(len(t.left), sweepChunk) && size < sweepChunkBytes; {
		one := t.left[len(parcels)]
		if one.message.Received == 0 {
			one.message.Received = millis(o.e.now())
		}
		number := o.e.number()
		sealed := sealer.Seal(nil, appendMessage(nil, one.message), additional(sealMessage, o.name, number))
		parcels = append(parcels, parcel{one.group, one.message, number, sealed})
		size += int64(len(sealed))
	}
	t.left = t.left[len(parcels):]
	err = o.e.inOrg(ctx, o.id, func(l *loop, _ *org) error {
		if drops != o.drops.Load() || o.importing.Load() {
			return nil
		}
		h := handover{o: o}
		for _, p := range parcels {
			h.give(l, p)
		}
		t.from.noteDiscarded(h.discarded)
		return nil
	})
	if len(t.left) > 0 {
		return taskGoesOn, err
	}
	return taskDone, err
}

// A handoverScope is the value of a garbage key. It says which entries of the ended session's queue go to
// other members. Earlier releases do not read it, and remove the whole queue.
type handoverScope struct {
	sent   engine.Offset // entries up to here may have been sent
	groups map[groupKey]bool
}

// handoverScopeOf returns the value of the garbage key for a session that has just left its groups.
func handoverScopeOf(s *session) handoverScope {
	s.mu.Lock()
	b := handoverScope{sent: s.sent, groups: map[groupKey]bool{}}
	s.mu.Unlock()
	ranOut := s.expiry == 0 || !s.closed.IsZero() && s.o.e.now().Sub(s.closed) >= s.expiry
	for key := range s.groups {
		if s.o.groups[key] != nil || ranOut && s.o.e.awaitsMembers(s.number) {
			b.groups[key] = true
		}
	}
	return b
}

func (b handoverScope) append(dst []byte) []byte {
	dst = append(dst, recordVersion)
	if len(b.groups) == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(b.sent))
	for key := range b.groups {
		dst = append(dst, key[:]...)
	}
	return dst
}

// parseHandoverScope returns as much of a garbage key's value as it can read.
func parseHandoverScope(value []byte) handoverScope {
	r := reader{b: value}
	r.version()
	b := handoverScope{sent: engine.Offset(r.uvarint()), groups: map[groupKey]bool{}}
	for len(r.b) >= len(groupKey{}) {
		b.groups[groupKey(r.take(len(groupKey{})))] = true
	}
	return b
}

// passesOn reports whether an entry goes to another member.
func (b handoverScope) passesOn(offset engine.Offset, e *entryRecord) bool {
	return b.groups[e.group] && b.mayMove(offset, e)
}

// mayMove reports false for an entry with QoS 2 that the client may have received [MQTT-4.8.2-5].
func (b handoverScope) mayMove(offset engine.Offset, e *entryRecord) bool {
	return !e.released && (e.qos == 1 || offset > b.sent)
}

// rejoinTime is how long after a start the members without a queue have to rejoin their groups.
const rejoinTime = time.Minute

// awaitsMembers reports whether a session is from before this start, and its groups may be about to return.
func (e *Engine) awaitsMembers(session uint64) bool {
	return session <= e.firstNumber && e.now().Sub(e.opened) < rejoinTime
}
