package partition

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/base/invariant"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A mergedQueue shows the queues of a session's parts as the one queue that a broker expects.
//
// # The idea
//
// It is a k-way merge with one cursor for each part. The parts share no clock and no sequence number, and need none:
// MQTT orders messages by topic, and under one layout a topic has one partition. So most entries may be interleaved
// in any way. The exceptions give each entry a rank, and the merge always takes an entry of the lowest rank:
//
//   - Entries of an earlier layout, the oldest layout first. Queued messages stay where they are when the layout
//     changes, so a topic may have its older messages in one part and its newer ones in another.
//   - rankResent: entries that an earlier connection may have sent. They get their packet identifiers back
//     before a new entry can take one.
//   - rankRetained: entries up to the last retained message that Subscribe has queued. The broker holds live
//     messages back until it has read those, so a busy part must not delay them.
//   - rankNew: all others.
//
// Parts of equal rank take turns, one Read each.
//
// # Offsets
//
// The broker knows an entry by a merged offset, which is not stored and holds for one Claim. The merged offset advances
// by as much as the cursor that has moved. So it is the sum of all cursors, plus the jumps described next.
//
// Subscribe must name the merged offset of its last retained message before the merge has reached it. It names a
// barrier: the present offset, plus the distance that each cursor may move before it has rankNew. That is an upper
// bound, since entries may be gone. The first entry of rankNew jumps over what is left of the distance. A part knows only
// how many resends it has, and not where they end, so it counts with the largest distance there is: maxPartOffset.
//
// # Invariants
//
//  1. Each part's entries are taken once and in their order. So merged offsets rise.
//  2. An entry is taken only if no other part can have one of a lower rank. Ranks never fall along a part's queue, so
//     the rank of the offset after a cursor is a lower bound for all that the part has not fetched yet.
//  3. While a retained message of a Subscribe is still to be taken, merged offsets are below the barrier. The last such
//     message may reach it, and an entry of rankNew is above it.
//  4. No two entries in flight have the same packet identifier, and one with QoS 2 has the same on every connection.
//     See packet_id.go.
//
// The order of a topic follows from 1 within a layout, and from 2 across layouts.
//
// # An example
//
// A change of layout has moved topic t from part A to part B. The client returns, and subscribes to r.
//
//	A:  7 t=1, 8 t=2 | 9 u=1     entries 1 to 6 were acknowledged; the earlier layout ends at 8
//	B:  1 t=3, 2 r, 3 t=4        Subscribe has queued the retained message r
//
// Both cursors are at 0. That of A may move by 8 before it has rankNew, and that of B by 2, so the barrier is 10.
//
//	entry   rank             cursors   merged offset
//	A7 t=1  earlier layout   7, 0       7
//	A8 t=2  earlier layout   8, 0       8
//	B1 t=3  rankRetained     8, 1       9
//	B2 r    rankRetained     8, 2      10   the broker lets live messages pass
//	A9 u=1  rankNew          9, 2      11   or B3 first
//	B3 t=4  rankNew          9, 3      12
//
// Had r expired in the queue, A9 would have jumped from 9 to the barrier, and got 11 all the same.
type mergedQueue struct {
	// The session's turn guards these fields and the cursors.
	last      engine.Offset // the merged offset of the entry that was taken last
	barrier   engine.Offset // the highest that Subscribe has named
	firstPart int           // among those of equal rank; it rotates

	mu        sync.Mutex               // guards the fields below
	inFlight  map[engine.Offset]source // entries that were taken and not acknowledged, by merged offset
	usedIDs   map[uint16]bool          // their packet identifiers, and those with QoS 2 whose removal is not durable yet
	waitsOnID bool                     // a part waits for one of those
}

// A source says where an entry in flight is stored.
type source struct {
	part     *part
	offset   engine.Offset // in that part
	packetID uint16
	qos      byte
}

// A rank orders the entries of different parts. That of an entry of an earlier layout is the layout's version.
type rank uint64

// These ranks follow all versions.
const (
	rankResent rank = math.MaxUint64 - 2 + iota
	rankRetained
	rankNew
)

// A cursor is the position of the merge in one part. Its offsets are the part's own.
type cursor struct {
	marks        []engine.Mark  // where earlier layouts end, the oldest first
	resends      int64          // so many of the next entries have rankResent, or a lower one
	lastRetained engine.Offset  // the last entry that Subscribe has queued; 0: none
	taken        engine.Offset  // the last entry that the merge has taken
	buffer       []engine.Entry // the entries after that which are fetched already
	mayHaveMore  bool           // there may be more entries than those in the buffer
}

// exhausted reports whether the part has nothing to take until it is woken.
func (c *cursor) exhausted() bool { return len(c.buffer) == 0 && !c.mayHaveMore }

// nextRank returns the rank of the next entry, or a lower bound if that is not fetched yet.
// It also returns how many entries at most have that rank.
func (c *cursor) nextRank() (_ rank, most uint64) {
	next := c.taken + 1
	if len(c.buffer) > 0 {
		next = c.buffer[0].Offset
	}
	if m, ok := markOf(c.marks, next); ok {
		return rank(m.Version), uint64(m.Last - c.taken)
	}
	switch {
	case c.lastRetained != 0 && next > c.lastRetained:
		// It was queued during this Claim. If resends is not 0 yet, it has counted entries that are gone.
		return rankNew, math.MaxUint64
	case c.resends > 0:
		return rankResent, uint64(c.resends)
	case next <= c.lastRetained:
		return rankRetained, uint64(c.lastRetained - c.taken)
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

// maxPartOffset is above every offset of a part: a million messages a second would take nine years to reach it.
// Merged offsets cannot overflow by it: the merge jumps only when no resends are left, so it does so once for each of at most 64 parts.
const maxPartOffset = 1 << 48

// distanceToNew returns how far the cursor can move at most before its entries have rankNew.
func (c *cursor) distanceToNew() engine.Offset {
	var end engine.Offset
	switch {
	case c.lastRetained != 0:
		end = c.lastRetained // it was queued after all entries of lower ranks
	case c.resends > 0:
		end = maxPartOffset // only their number is known, and acknowledged entries leave gaps between them
	case len(c.marks) > 0:
		end = c.marks[len(c.marks)-1].Last
	}
	return max(end, c.taken) - c.taken
}

// raiseBarrier notes that Subscribe has queued retained messages in a part, up to last. It returns the barrier.
func (s *session) raiseBarrier(p *part, last engine.Offset) engine.Offset {
	p.lastRetained = max(p.lastRetained, last)
	p.mayHaveMore = true
	q := &s.queue
	end := q.last
	for _, one := range s.allParts() {
		end += one.distanceToNew()
	}
	q.barrier = max(q.barrier, end)
	return q.barrier
}

// Read implements engine.Session. It also stops early while the next entry waits for its packet identifier,
// and the sink is woken when one is free.
func (s *session) Read(ctx context.Context, after engine.Offset, dst []engine.Entry) ([]engine.Entry, error) {
	if s.over.Load() {
		return dst, engine.ErrLost
	}
	if err := s.lock(ctx); err != nil {
		return dst, err
	}
	defer s.unlock()
	q := &s.queue
	dst, err := s.readAgain(ctx, after, dst)
	if err != nil {
		return dst, err
	}
	for _, p := range s.allParts() {
		if p.woken.Swap(false) {
			p.mayHaveMore = true
		}
	}
	q.firstPart++
	var blocked engine.PartitionSet // the parts that wait for a packet identifier
	for len(dst) < cap(dst) {
		p := q.nextPart(s.allParts(), blocked)
		if p == nil {
			break
		}
		if len(p.buffer) == 0 {
			if err := p.fetch(ctx, cap(dst)-len(dst)); err != nil {
				return dst, err
			}
			continue // its rank was only a lower bound
		}
		if s.staleMarks {
			if err := s.loadMarks(ctx); err != nil {
				return dst, err
			}
			continue // the ranks have changed
		}
		entry, ok := q.take(p)
		if !ok {
			blocked |= engine.Only(p.partition)
			continue
		}
		if entry.Offset > after {
			dst = append(dst, entry)
		}
	}
	return dst, nil
}

// nextPart returns a part of the lowest rank, or nil if there is none to go on with.
// A blocked part lets others of its rank pass, but not those of a higher one.
func (q *mergedQueue) nextPart(parts []*part, blocked engine.PartitionSet) *part {
	var next *part
	lowest := rankNew
	for i := range parts {
		p := parts[(q.firstPart+i)%len(parts)]
		if p.exhausted() {
			continue
		}
		r, _ := p.nextRank()
		if r < lowest {
			lowest, next = r, nil
		}
		if r == lowest && next == nil && !blocked.Has(p.partition) {
			next = p
		}
	}
	return next
}

// fetch fills the empty buffer with at most room entries. It avoids entries of a higher rank,
// which may have to wait, because the part counts every entry that is read as sent.
func (p *part) fetch(ctx context.Context, room int) error {
	_, most := p.nextRank()
	count := int(min(uint64(room), most))
	entries, err := p.Read(ctx, p.taken, make([]engine.Entry, 0, count))
	if len(entries) > 0 {
		p.buffer = entries
	}
	if err != nil {
		return err
	}
	if len(entries) < count {
		p.mayHaveMore = false
		p.resends = min(p.resends, int64(len(entries))) // the others are gone
	}
	if len(entries) == 0 {
		return nil
	}
	return p.of.follow(ctx, p.partition) // they may be of a newer layout
}

// take moves a part's cursor over its first buffered entry, and returns that with its merged offset and packet identifier.
// It reports false, and moves nothing, if no identifier is free.
func (q *mergedQueue) take(p *part) (engine.Entry, bool) {
	entry := p.buffer[0]
	q.mu.Lock()
	defer q.mu.Unlock()
	id := q.chooseID(p, entry)
	if id == 0 {
		q.waitsOnID = true
		return engine.Entry{}, false
	}
	if invariant.Enabled {
		q.checkTake(p, entry, id)
	}
	if r, _ := p.nextRank(); r == rankNew {
		q.last = max(q.last, q.barrier)
	}
	q.last += entry.Offset - p.taken

	p.taken = entry.Offset
	p.resends = max(p.resends-1, 0)
	p.buffer = p.buffer[1:]
	if len(p.buffer) == 0 {
		p.buffer = nil // an idle session keeps no messages in memory
	}

	if q.inFlight == nil {
		q.inFlight, q.usedIDs = map[engine.Offset]source{}, map[uint16]bool{}
	}
	q.usedIDs[id] = true
	q.inFlight[q.last] = source{part: p, offset: entry.Offset, packetID: id, qos: entry.Delivery.QoS}
	entry.Source = engine.PositionOf(p.partition, entry.Offset)
	entry.Offset, entry.PacketID = q.last, id
	return entry, true
}

// checkTake asserts the invariants for an entry that is about to be taken. The caller holds q.mu.
func (q *mergedQueue) checkTake(p *part, entry engine.Entry, id uint16) {
	invariant.Check(entry.Offset > p.taken, "partition %d: entry %d follows %d", p.partition, entry.Offset, p.taken)
	own, _ := p.nextRank()
	for _, other := range p.of.allParts() {
		r, _ := other.nextRank()
		invariant.Check(other.exhausted() || r >= own, "rank %d overtakes rank %d of partition %d", own, r, other.partition)
	}
	if entry.Offset <= p.lastRetained {
		invariant.Check(q.last < q.barrier, "offset %d has reached barrier %d before a retained message", q.last, q.barrier)
	}
	invariant.Check(!q.usedIDs[id], "packet identifier %d is in use", id)
	invariant.Check(entry.Delivery.QoS != 2 || id == p.ownID(entry.Offset), "an entry with QoS 2 borrows identifier %d", id)
}

// readAgain appends the entries in flight after a merged offset. A broker asks for those that it has read, and could not send.
func (s *session) readAgain(ctx context.Context, after engine.Offset, dst []engine.Entry) ([]engine.Entry, error) {
	q := &s.queue
	if after >= q.last {
		return dst, nil
	}
	q.mu.Lock()
	inFlight := maps.Clone(q.inFlight)
	q.mu.Unlock()
	fetched := map[*part][]engine.Entry{}
	for _, offset := range slices.Sorted(maps.Keys(inFlight)) {
		if offset <= after || len(dst) == cap(dst) {
			continue
		}
		from := inFlight[offset]
		entries := fetched[from.part]
		if !startsAt(entries, from.offset) {
			count := min(engine.Offset(cap(dst)-len(dst)), from.part.taken-from.offset+1)
			var err error
			entries, err = from.part.Read(ctx, from.offset-1, make([]engine.Entry, 0, count))
			if err != nil {
				return dst, err
			}
		}
		if !startsAt(entries, from.offset) {
			s.forget(offset)
			continue
		}
		entry := entries[0]
		entry.Source = engine.PositionOf(from.part.partition, from.offset)
		entry.Offset, entry.PacketID = offset, from.packetID
		dst = append(dst, entry)
		fetched[from.part] = entries[1:]
	}
	return dst, nil
}

func startsAt(entries []engine.Entry, offset engine.Offset) bool {
	return len(entries) > 0 && entries[0].Offset == offset
}
