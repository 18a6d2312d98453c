package partition

import (
	"math"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A resent message must have its first packet identifier [MQTT-4.4.0-1], but merged offsets differ from one connection
// to the next. So the 65,535 identifiers are divided evenly among the partitions, and an entry's own identifier follows
// from its offset in its part. With 64 partitions, partition 1 has 1,024 to 2,046, and its entries 1 and 1,024 both own 1,024.
//
// If its own identifier is in use, an entry with QoS 1 borrows the same position in another partition's range, so it may be resent
// under another identifier. An entry with QoS 2 waits, because the client recognises a duplicate only by its identifier.

// ownID returns an entry's identifier within the range that its partition had when the entry was written.
func (p *part) ownID(offset engine.Offset) uint16 {
	count := p.of.layout.Count
	if m, ok := markOf(p.marks, offset); ok {
		count = m.Count
	}
	size := engine.Offset(math.MaxUint16 / count)
	return uint16(engine.Offset(p.partition)*size + (offset-1)%size + 1)
}

// chooseID returns the packet identifier for an entry, or 0 if it must wait. The caller holds q.mu.
func (q *mergedQueue) chooseID(p *part, entry engine.Entry) uint16 {
	own, count := int(p.ownID(entry.Offset)), p.of.layout.Count
	size := math.MaxUint16 / count
	for i := range count {
		id := uint16((own-1+i*size)%math.MaxUint16 + 1)
		if !q.usedIDs[id] {
			return id
		}
		if entry.Delivery.QoS == 2 {
			break
		}
	}
	return 0
}

// Ack implements engine.Session.
func (s *session) Ack(offset engine.Offset) {
	if !s.persistent { // it is a ticket, which names its partition
		if p := s.partIn(engine.QueuePartition(uint64(offset))); p != nil {
			p.Ack(offset)
		}
		return
	}
	from, ok := s.queue.remove(offset)
	if !ok || s.over.Load() {
		return
	}
	from.part.Ack(from.offset)
	if from.qos != 2 {
		s.releaseID(from.packetID)
		return
	}
	// If a crash brought the entry back, its PUBREL would release the next message with that identifier.
	// Releasing an entry that is gone only waits for the commit.
	from.part.Release(from.offset, func(error) { s.releaseID(from.packetID) })
}

// forget frees the identifier of an entry in flight that its part no longer shows, and that nobody will acknowledge.
// That is a shared message which goes to another member, because the client has lost the right to it.
func (s *session) forget(offset engine.Offset) {
	if from, ok := s.queue.remove(offset); ok {
		s.releaseID(from.packetID)
	}
}

// remove takes an entry out of flight. Its identifier stays in use until releaseID.
func (q *mergedQueue) remove(offset engine.Offset) (source, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	from, ok := q.inFlight[offset]
	delete(q.inFlight, offset)
	return from, ok
}

func (s *session) releaseID(id uint16) {
	q := &s.queue
	q.mu.Lock()
	delete(q.usedIDs, id)
	blocked := q.waitsOnID
	q.waitsOnID = false
	q.mu.Unlock()
	if blocked {
		s.claim.Sink.Wake()
	}
}

// Release implements engine.Session.
func (s *session) Release(offset engine.Offset, done func(error)) {
	s.queue.mu.Lock()
	from, ok := s.queue.inFlight[offset]
	s.queue.mu.Unlock()
	switch {
	case s.over.Load():
		tell(done, engine.ErrLost)
	case ok:
		from.part.Release(from.offset, done)
	default:
		tell(done, nil)
	}
}
