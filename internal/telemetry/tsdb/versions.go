package tsdb

import (
	"bytes"
	"encoding/binary"
	"maps"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The last block of a channel's tier is growing, and the others are complete. An export has the
// complete ones by the day on which they start. This file notes when each such day last changed,
// so that a backup need not read the others again. It keeps that in memory only.

// stamps numbers the changes of all stores of the process.
var stamps atomic.Uint64

// dayStamps say when the complete blocks of an organisation last changed.
type dayStamps struct {
	all  uint64           // any of them
	days map[int64]uint64 // those of one day, since all
}

// growth describes a batch's effect on growing blocks. Without it, every block that the batch
// names counts as a change of its day.
type growth struct {
	growing   map[string]bool // keys that belong to no complete block, before the batch or after it
	completed [][]byte        // keys of blocks that the batch does not name, but gives a successor
}

func newGrowth() *growth { return &growth{growing: map[string]bool{}} }

// stamp notes the changes in a batch. g may be nil. The caller holds writing.
func (s *Store) stamp(b *pebble.Batch, g *growth) {
	if g == nil {
		g = &growth{}
	}
	now := stamps.Add(1)
	for _, k := range g.completed {
		s.stampDay(k, now)
	}
	for r := b.Reader(); ; {
		operation, k, end, ok, _ := r.Next() // the commit reports a malformed batch
		switch {
		case !ok:
			return
		case operation == pebble.InternalKeyKindRangeDelete && kindOfKey(end) >= keyBlock:
			s.changed[auth.OrgID(orgOfKey(k))] = dayStamps{all: now}
		case kindOfKey(k) == keyBlock && !g.growing[string(k)]:
			s.stampDay(k, now)
		}
	}
}

func (s *Store) stampDay(blockKey []byte, now uint64) {
	id := auth.OrgID(orgOfKey(blockKey))
	changed := s.changed[id]
	if changed.days == nil {
		changed.days = map[int64]uint64{}
		s.changed[id] = changed
	}
	changed.days[dayOf(id, blockKey)] = now
}

// copyStamps returns the stamps as they are now. The caller holds writing.
func (s *Store) copyStamps() map[auth.OrgID]dayStamps {
	all := make(map[auth.OrgID]dayStamps, len(s.changed))
	for id, changed := range s.changed {
		all[id] = dayStamps{changed.all, maps.Clone(changed.days)}
	}
	return all
}

// Version returns a value that changes whenever the records of Export in the key range (after, through]
// change. It reads none of them, and returns nil if it does not know. Only
// versions from one process may be compared.
func (s *LocalSnapshot) Version(id auth.OrgID, after, through []byte) ([]byte, error) {
	if s.changed == nil || kindOfKey(after) != keyBlock || kindOfKey(through) != keyBlock {
		return nil, nil
	}
	it, err := s.newIter(id)
	if err != nil {
		return nil, err
	}
	complete := hasSuccessor(it, id, after) && hasSuccessor(it, id, through)
	if err := it.Close(); err != nil || !complete {
		return nil, err
	}
	latest := max(s.opened, s.changed[id].all)
	first, last := dayOf(id, after), dayOf(id, through)
	for changedDay, stamp := range s.changed[id].days {
		if first <= changedDay && changedDay <= last {
			latest = max(latest, stamp)
		}
	}
	return binary.AppendUvarint(nil, latest), nil
}

// hasSuccessor reports whether a later block is in the same tier of the same channel.
func hasSuccessor(it *pebble.Iterator, id auth.OrgID, blockKey []byte) bool {
	return it.SeekGE(justAfter(blockKey)) && bytes.HasPrefix(it.Key(), tierOf(id, blockKey))
}
