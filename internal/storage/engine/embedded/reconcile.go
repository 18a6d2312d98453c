package embedded

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A reconciler restores what load and the queues rely on after some writes were
// lost. It keeps every message that can still be delivered, removes orphans, and
// recomputes all that is derived: cursors, reference counts, totals and the
// expiry index. Running it again is harmless, so a crash may interrupt it.
type reconciler struct {
	e        *Engine
	b        batch
	affected map[engine.PartitionID]bool
	missing  map[engine.PartitionID]missing

	latest   map[engine.SessionID]uint64
	queues   map[refKey]*foundQueue // by session number; nil for a session that is gone
	shared   map[refKey]uint64      // entries that need each shared message
	retained map[engine.PartitionID]retainedTotals
	highest  uint64 // of all session and message numbers
}

// A foundQueue is a queue as its cursor describes it and as its entries do.
type foundQueue struct {
	org           engine.PartitionID
	stored, found cursor
	gaps          map[engine.Offset]*gaps // those whose pack was not seen yet
}

// reconcileBatch is how many bytes of corrections are committed at a time.
const reconcileBatch = 1 << 20

func newReconciler(e *Engine) *reconciler {
	return &reconciler{e: e, affected: map[engine.PartitionID]bool{}, missing: map[engine.PartitionID]missing{}, latest: map[engine.SessionID]uint64{},
		queues: map[refKey]*foundQueue{}, shared: map[refKey]uint64{}, retained: map[engine.PartitionID]retainedTotals{}}
}

func (r *reconciler) run(ctx context.Context) error {
	r.b.writes = r.e.db.NewBatch()
	defer func() { _ = r.b.writes.Close() }()
	r.b.deletePrefix(kindKey(nil, keyExpiry))
	r.b.deletePrefix(kindKey(nil, keyRefs))
	for _, step := range []struct {
		kind byte
		keep func(k parsedKey, v []byte) bool
	}{
		{keySession, r.session}, {keyGarbage, r.garbage}, {keyCursor, r.cursor}, {keyGaps, r.gaps}, {keySub, r.sub},
		{keyReceived, r.received}, {keyMessage, r.message}, {keyQueue, r.entries}, {keyRetained, r.retain}, {keyTotals, r.totals},
	} {
		err := r.e.each(ctx, step.kind, func(k parsedKey, v []byte) error {
			r.highest = max(r.highest, k.number)
			if !step.keep(k, v) {
				r.b.delete(k.whole)
			}
			return r.commit(reconcileBatch)
		})
		if err != nil {
			return err
		}
	}
	return r.writeDerived()
}

// commit writes the corrections so far if they have at least size bytes.
func (r *reconciler) commit(size int) error {
	b := r.b.writes
	if b.Len() < size {
		return nil
	}
	r.b.writes = r.e.db.NewBatch()
	return errors.Join(r.e.commit(b, pebble.Sync), b.Close())
}

func (r *reconciler) lose(org engine.PartitionID, m missing) {
	if old := r.missing[org]; m != (missing{}) {
		r.missing[org] = missing{old.queued + m.queued, old.retained + m.retained, old.sessions + m.sessions}
	}
}

func (r *reconciler) session(k parsedKey, v []byte) bool {
	s, err := parseSession(v)
	_, partition := k.org.Split()
	s.id = s.id.In(partition)
	if err != nil || s.id.PartitionID() != k.org {
		return false
	}
	if older, ok := r.latest[s.id]; ok { // its end was lost
		r.queues[refKey{k.org, older}] = nil
		r.b.delete(numberKey(nil, keySession, k.org, older))
	}
	r.latest[s.id] = k.number
	r.queues[refKey{k.org, k.number}] = &foundQueue{org: k.org}
	return true
}

// garbage ends a session for good: the later steps remove what is left of it.
func (r *reconciler) garbage(k parsedKey, _ []byte) bool {
	r.queues[refKey{k.org, k.number}] = nil
	r.b.delete(numberKey(nil, keySession, k.org, k.number))
	return false
}

func (r *reconciler) cursor(k parsedKey, v []byte) bool {
	c, err := parseCursor(v)
	q, known := r.queues[refKey{k.org, k.number}]
	if !known {
		r.lose(k.org, missing{sessions: 1, queued: c.count})
	}
	if q != nil && err == nil {
		q.stored = c
	}
	return q != nil
}

func (r *reconciler) gaps(k parsedKey, v []byte) bool {
	g, err := parseGaps(k.rest, v)
	q := r.queues[refKey{k.org, k.number}]
	if q == nil || err != nil {
		return false
	}
	if q.gaps == nil {
		q.gaps = map[engine.Offset]*gaps{}
	}
	q.gaps[g.first] = g
	return true
}

func (r *reconciler) sub(k parsedKey, v []byte) bool {
	_, err := parseSub(k.rest, v)
	return err == nil && r.queues[refKey{k.org, k.number}] != nil
}

// received forgets the QoS 2 identifiers of affected organisations. If the release
// of one was lost, the next message with it would be dropped as a duplicate.
func (r *reconciler) received(k parsedKey, _ []byte) bool {
	return r.queues[refKey{k.org, k.number}] != nil && !r.affected[k.org] && !r.affected[anyOrg]
}

func (r *reconciler) message(k parsedKey, _ []byte) bool {
	r.shared[refKey{k.org, k.number}] = 0
	return true
}

// entries counts the live entries of a single entry or a pack.
func (r *reconciler) entries(k parsedKey, v []byte) bool {
	q := r.queues[refKey{k.org, k.number}]
	first, err := parseOffset(k.whole)
	if q == nil || err != nil || first < q.found.next { // a pack that came back has it too
		return false
	}
	all, err := parseEntries(first, v)
	if err != nil {
		return false
	}
	g, live := q.gaps[first], false
	if g != nil && g.n != len(all) {
		g = nil
	}
	for i, e := range all {
		offset := first + engine.Offset(i)
		r.highest = max(r.highest, e.message)
		if offset < q.stored.low || g != nil && g.has(offset) {
			continue
		}
		if ref := (refKey{k.org, e.message}); !e.inline && !e.released {
			if _, there := r.shared[ref]; !there {
				continue
			}
			r.shared[ref]++
		}
		if q.found.count == 0 {
			q.found.low = offset
		}
		live, q.found.count, q.found.bytes = true, q.found.count+1, q.found.bytes+e.size
		r.index(e.expires, k)
	}
	if live {
		q.found.next = first + engine.Offset(len(all))
		if g != nil {
			delete(q.gaps, first)
		}
	}
	return live
}

// parseEntries reads the value of a queue key: one entry, or a pack.
func parseEntries(first engine.Offset, v []byte) ([]entryRecord, error) {
	if !isPack(v) {
		e, err := parseEntry(v)
		return []entryRecord{e}, err
	}
	p, rest, err := parsePack(first, v)
	all := make([]entryRecord, p.n)
	for i := 0; i < p.n && err == nil; i++ {
		all[i], err = parsePacked(rest.packed())
	}
	return all, err
}

func (r *reconciler) index(expires int64, k parsedKey) {
	if expires != 0 {
		r.b.set(expiryKey(nil, expires, k.whole), nil)
	}
}

func (r *reconciler) retain(k parsedKey, v []byte) bool {
	m, err := parseSealed(v)
	if err != nil {
		return false
	}
	t := r.retained[k.org]
	r.retained[k.org] = retainedTotals{t.count + 1, t.bytes + retainedSize(string(k.rest), m.sealed)}
	r.highest = max(r.highest, m.message)
	r.index(m.expires, k)
	return true
}

func (r *reconciler) totals(k parsedKey, v []byte) bool {
	if t, err := parseTotals(v); err == nil {
		r.lose(k.org, missing{retained: max(0, t.count-r.retained[k.org].count)})
	}
	return false // writeDerived writes the true ones
}

func (r *reconciler) writeDerived() error {
	for key, q := range r.queues {
		number := key.message
		if q == nil {
			continue
		}
		r.lose(q.org, missing{queued: max(0, q.stored.count-q.found.count)})
		c := q.found
		if c.next = max(1, c.next, q.stored.next); c.count == 0 {
			c.low = c.next
		}
		r.b.set(numberKey(nil, keyCursor, q.org, number), c.append(nil))
		for first := range q.gaps {
			r.b.delete(gapsKey(nil, q.org, number, first))
		}
		if err := r.commit(reconcileBatch); err != nil {
			return err
		}
	}
	for k, n := range r.shared {
		if n == 0 {
			r.b.delete(numberKey(nil, keyMessage, k.org, k.message))
		} else {
			r.b.set(numberKey(nil, keyRefs, k.org, k.message), appendNumber(nil, n))
		}
		if err := r.commit(reconcileBatch); err != nil {
			return err
		}
	}
	for org, t := range r.retained {
		r.b.set(orgKey(nil, keyTotals, org), t.append(nil))
	}
	if r.highest >= r.e.numbers.Load() { // the record of the last epoch was lost
		epoch := r.highest>>epochBits + 1
		r.b.set(metaKey("epoch"), binary.BigEndian.AppendUint64(nil, epoch))
		r.e.numbers.Store(epoch << epochBits)
	}
	return r.commit(0)
}
