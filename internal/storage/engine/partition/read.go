package partition

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A queue merges the queues of a session's parts. Its offsets advance by as much as those of the part that is read.
type queue struct {
	// Of Read and Subscribe, which take turns.
	last     engine.Offset // the latest that was given out
	firstNew engine.Offset // entries with rankNew get offsets above it
	turn     int           // the part that goes first among equals

	mu      sync.Mutex               // guards the fields below
	open    map[engine.Offset]source // entries that were read and not acknowledged
	inUse   map[uint16]bool          // the identifiers of open entries, and of those with QoS 2 whose removal is not durable yet
	blocked bool                     // a part waits for one of them
}

// A source is where an entry is stored.
type source struct {
	part     *part
	offset   engine.Offset
	packetID uint16
	qos      byte
}

// reading is the place of a part in the merged queue.
type reading struct {
	marks    []engine.Mark
	resends  int64         // so many of the next entries may have been sent on an earlier connection
	retained engine.Offset // the last that Subscribe has queued
	taken    engine.Offset // the last that was given out
	ahead    []engine.Entry
	unread   bool // there may be entries after those
}

// Entries of earlier layouts go first, ranked by their versions. These ranks follow.
const (
	rankResent uint64 = math.MaxUint64 - 2 + iota
	rankRetained
	rankNew
)

// rank returns when the part's next entry is due, and an offset up to which entries have that rank.
func (r *reading) rank() (rank uint64, last engine.Offset) {
	next := r.taken + 1
	if len(r.ahead) > 0 {
		next = r.ahead[0].Offset
	}
	if m, ok := markOf(r.marks, next); ok {
		return m.Version, m.Last
	}
	switch {
	case r.resends > 0:
		return rankResent, r.taken + engine.Offset(r.resends)
	case next <= r.retained:
		return rankRetained, r.retained
	}
	return rankNew, math.MaxUint64
}

// markOf finds the earlier layout under which an entry was written, if it was.
func markOf(marks []engine.Mark, offset engine.Offset) (engine.Mark, bool) {
	for _, m := range marks {
		if offset <= m.Last {
			return m, true
		}
	}
	return engine.Mark{}, false
}

// packetID derives an entry's identifier within the range that its partition had when the entry was written.
func (p *part) packetID(offset engine.Offset) uint16 {
	count := p.of.layout.Count
	if m, ok := markOf(p.marks, offset); ok {
		count = m.Count
	}
	size := engine.Offset(math.MaxUint16 / count)
	return uint16(engine.Offset(p.partition)*size + (offset-1)%size + 1)
}

// unknownOffsets is room for the entries of a part that go before retained messages, and whose last offset is not known.
const unknownOffsets = 1 << 40

// readFirst has a part's entries up to last read before new ones. It returns the offset by which all such entries are read.
func (s *session) readFirst(p *part, last engine.Offset) engine.Offset {
	p.retained, p.unread = max(p.retained, last), true
	q := &s.queue
	sum := q.last
	for _, one := range s.allParts() {
		sum += max(one.taken, one.retained) - one.taken
		if rank, _ := one.rank(); rank < rankRetained && one.retained <= one.taken && (one.unread || len(one.ahead) > 0) {
			sum += unknownOffsets
		}
	}
	q.firstNew = max(q.firstNew, sum)
	return sum
}

// Read implements engine.Session.
func (s *session) Read(ctx context.Context, after engine.Offset, dst []engine.Entry) (_ []engine.Entry, err error) {
	if s.over.Load() {
		return dst, engine.ErrLost
	}
	q := &s.queue
	if after < q.last {
		dst, err = q.readAgain(ctx, after, dst)
	}
	parts := s.allParts()
	for _, p := range parts {
		p.unread = p.woken.Swap(false) || p.unread
	}
	q.turn++
	var waiting engine.PartitionSet // for an identifier
	for err == nil && len(dst) < cap(dst) {
		p := q.nextPart(parts, waiting)
		if p == nil || waiting.Has(p.partition) {
			break
		}
		if len(p.ahead) == 0 {
			err = p.readAhead(ctx, cap(dst)-len(dst))
			continue
		}
		entry, ok := q.take(p)
		if !ok {
			waiting |= engine.Only(p.partition)
			continue
		}
		if entry.Offset > after {
			dst = append(dst, entry)
		}
	}
	return dst, err
}

// nextPart returns the part whose entry is due, or nil if none has one. A part that is
// waiting lets others of its rank pass, but not those of a later one.
func (q *queue) nextPart(parts []*part, waiting engine.PartitionSet) (best *part) {
	var bestRank uint64
	for i := range parts {
		p := parts[(q.turn+i)%len(parts)]
		if !p.unread && len(p.ahead) == 0 {
			continue
		}
		if rank, _ := p.rank(); best == nil || rank < bestRank || rank == bestRank && waiting.Has(best.partition) {
			best, bestRank = p, rank
		}
	}
	return best
}

// readAhead reads no further than the present rank if it can, because what is read counts as sent.
func (p *part) readAhead(ctx context.Context, room int) error {
	_, last := p.rank()
	count := int(min(engine.Offset(room), last-p.taken))
	entries, err := p.Read(ctx, p.taken, make([]engine.Entry, 0, count))
	if len(entries) > 0 {
		p.ahead = entries
	}
	p.unread = err != nil || len(entries) == count
	return err
}

// freeID returns the packet identifier for an entry, or 0 if it must wait. The caller holds q.mu.
//
// With 64 partitions, an entry's own identifier is that of the 1,023rd before it. If that is still open, an entry with
// QoS 1 borrows the same place in another partition's range, and may so be resent under another identifier. One
// with QoS 2 waits, because the client recognises a repeat by nothing else.
func (q *queue) freeID(p *part, entry engine.Entry) uint16 {
	own, count := int(p.packetID(entry.Offset)), p.of.layout.Count
	for i := range count {
		id := uint16((own-1+i*(math.MaxUint16/count))%math.MaxUint16 + 1)
		if !q.inUse[id] {
			return id
		}
		if entry.Delivery.QoS == 2 {
			break
		}
	}
	return 0
}

// take gives out the next entry of a part, unless it has no packet identifier.
func (q *queue) take(p *part) (engine.Entry, bool) {
	entry := p.ahead[0]
	q.mu.Lock()
	defer q.mu.Unlock()
	from := source{part: p, offset: entry.Offset, packetID: q.freeID(p, entry), qos: entry.Delivery.QoS}
	if from.packetID == 0 {
		q.blocked = true
		return entry, false
	}
	if q.open == nil {
		q.open, q.inUse = map[engine.Offset]source{}, map[uint16]bool{}
	}
	q.inUse[from.packetID] = true
	if rank, _ := p.rank(); rank == rankNew {
		q.last = max(q.last, q.firstNew)
	}
	q.last += entry.Offset - p.taken
	q.open[q.last] = from
	p.resends = max(p.resends-1, 0)
	p.taken, p.ahead = entry.Offset, p.ahead[1:]
	if len(p.ahead) == 0 {
		p.ahead = nil
	}
	entry.Offset, entry.PacketID = q.last, from.packetID
	return entry, true
}

// readAgain appends the entries after an offset that were given out before and are still open.
func (q *queue) readAgain(ctx context.Context, after engine.Offset, dst []engine.Entry) ([]engine.Entry, error) {
	q.mu.Lock()
	open := maps.Clone(q.open)
	q.mu.Unlock()
	read := map[*part][]engine.Entry{}
	for _, offset := range slices.Sorted(maps.Keys(open)) {
		if offset <= after || len(dst) == cap(dst) {
			continue
		}
		from := open[offset]
		entries := read[from.part]
		if len(entries) == 0 || entries[0].Offset != from.offset {
			count := min(engine.Offset(cap(dst)-len(dst)), from.part.taken-from.offset+1)
			var err error
			entries, err = from.part.Read(ctx, from.offset-1, make([]engine.Entry, 0, count))
			if err != nil {
				return dst, err
			}
		}
		if len(entries) > 0 && entries[0].Offset == from.offset {
			entry := entries[0]
			entry.Offset, entry.PacketID = offset, from.packetID
			dst, read[from.part] = append(dst, entry), entries[1:]
		}
	}
	return dst, nil
}

// Ack implements engine.Session.
func (s *session) Ack(offset engine.Offset) {
	if !s.persistent { // it is a ticket, which names its partition
		if p := s.partIn(engine.QueuePartition(uint64(offset))); p != nil {
			p.Ack(offset)
		}
		return
	}
	q := &s.queue
	q.mu.Lock()
	from, ok := q.open[offset]
	delete(q.open, offset)
	q.mu.Unlock()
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

func (s *session) releaseID(id uint16) {
	q := &s.queue
	q.mu.Lock()
	delete(q.inUse, id)
	blocked := q.blocked
	q.blocked = false
	q.mu.Unlock()
	if blocked {
		s.claim.Sink.Wake()
	}
}

// Release implements engine.Session.
func (s *session) Release(offset engine.Offset, done func(error)) {
	s.queue.mu.Lock()
	from, ok := s.queue.open[offset]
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
