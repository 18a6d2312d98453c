package tsdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Export returns the records of an organisation, for Import. First come the records that are not blocks,
// then the complete blocks by day and not by channel, and last the growing blocks. So the changes
// between two exports are close together, and a backup can be incremental.
func (s *LocalSnapshot) Export(id auth.OrgID) Records { return s.ExportAfter(id, nil) }

// ExportAfter returns the records of Export that follow the key after, or all records if that is nil.
func (s *LocalSnapshot) ExportAfter(id auth.OrgID, after []byte) Records {
	return func(add func(key, value []byte) error) error {
		it, err := s.newIter(id)
		if err != nil {
			return err
		}
		e := exporter{id: id, it: it, add: add}
		return errors.Join(e.run(after), it.Close())
	}
}

// An exporter is one export.
type exporter struct {
	id  auth.OrgID
	it  *pebble.Iterator
	add func(key, value []byte) error
}

func (e *exporter) run(after []byte) error {
	if kindOfKey(after) != keyBlock {
		if err := e.others(after); err != nil {
			return err
		}
		after = nil
	}
	if after != nil && !hasSuccessor(e.it, e.id, after) {
		if err := e.it.Error(); err != nil {
			return err
		}
		return e.growing(justAfter(after))
	}
	if err := e.complete(after); err != nil {
		return err
	}
	return e.growing(key(e.id, keyBlock))
}

// others exports the records before the blocks, without the index.
func (e *exporter) others(after []byte) error {
	for ok := e.it.SeekGE(justAfter(after)); ok && kindOfKey(e.it.Key()) < keyBlock; ok = e.it.Next() {
		if isIndexKey(e.id, e.it.Key()) {
			continue
		}
		if err := e.add(e.it.Key(), e.it.Value()); err != nil {
			return err
		}
	}
	return e.it.Error()
}

// complete exports the complete blocks that follow the key after, or all of them if that is nil.
func (e *exporter) complete(after []byte) error {
	next, err := e.firstBlocks(after)
	for len(next) > 0 && err == nil {
		today := slices.Min(slices.Collect(maps.Keys(next)))
		slices.Sort(next[today])
		for _, ref := range next[today] {
			k := ref.key(e.id, today)
			if after != nil && bytes.HasPrefix(after, tierOf(e.id, k)) && dayOf(e.id, after) == today {
				k = justAfter(after)
			}
			later, err := e.oneDay(k)
			if err != nil {
				return err
			}
			if later != nil {
				next[dayOf(e.id, later)] = append(next[dayOf(e.id, later)], ref)
			}
		}
		delete(next, today)
	}
	return err
}

// A tierRef is a channel's number with a tier in two more bits. An export holds one for each
// tier of each channel, so it is far smaller than a key.
type tierRef int64

func tierRefOf(id auth.OrgID, blockKey []byte) tierRef {
	channel, t, _ := parseBlockKey(id, blockKey)
	return tierRef(channel<<2 | int64(t))
}

// key returns the key from which the tier's blocks start at a time or later.
func (r tierRef) key(id auth.OrgID, milli int64) []byte {
	return key(id, keyBlock, int64(r>>2), int64(r&3)<<56|milli)
}

// firstBlocks returns the tiers by the day of their first complete block that follows after.
func (e *exporter) firstBlocks(after []byte) (map[int64][]tierRef, error) {
	first := map[int64][]tierRef{}
	for ok := e.it.SeekGE(key(e.id, keyBlock)); ok; {
		tier := tierOf(e.id, bytes.Clone(e.it.Key()))
		if after != nil {
			ok = e.it.SeekGE(e.resumeAt(tier, after))
		}
		if !ok || !bytes.HasPrefix(e.it.Key(), tier) {
			continue // it is at the next tier
		}
		k := bytes.Clone(e.it.Key())
		if ok = e.it.Next(); ok && bytes.HasPrefix(e.it.Key(), tier) {
			first[dayOf(e.id, k)] = append(first[dayOf(e.id, k)], tierRefOf(e.id, k))
			ok = e.it.SeekGE(endOfTier(tier))
		}
	}
	return first, e.it.Error()
}

// resumeAt returns the key in a tier from which its blocks are exported later than after.
func (e *exporter) resumeAt(tier, after []byte) []byte {
	from := dayOf(e.id, after)
	switch bytes.Compare(tier, tierOf(e.id, after)) {
	case 0:
		return justAfter(after)
	case -1: // the tier is already exported for that day
		from += day
	}
	milli := binary.BigEndian.AppendUint64(nil, uint64(from))
	return slices.Concat(tier, milli[1:]) // the tier takes the place of the top byte
}

// oneDay exports a tier's complete blocks from k to the end of its day. It returns the key of the
// tier's next block, or nil if it has come to the growing one.
func (e *exporter) oneDay(k []byte) (later []byte, err error) {
	tier, today := tierOf(e.id, k), dayOf(e.id, k)
	var value []byte
	for ok := e.it.SeekGE(k); ok; {
		k = bytes.Clone(e.it.Key())
		if dayOf(e.id, k) != today {
			return k, nil
		}
		value = append(value[:0], e.it.Value()...)
		if ok = e.it.Next() && bytes.HasPrefix(e.it.Key(), tier); !ok {
			break
		}
		if err := e.add(k, value); err != nil {
			return nil, err
		}
	}
	return nil, e.it.Error()
}

// growing exports the last block of each tier from a key on.
func (e *exporter) growing(from []byte) error {
	for ok := e.it.SeekGE(from); ok; ok = e.it.Next() {
		if !e.it.SeekLT(endOfTier(tierOf(e.id, e.it.Key()))) {
			break
		}
		if err := e.add(e.it.Key(), e.it.Value()); err != nil {
			return err
		}
	}
	return e.it.Error()
}

// dayOf returns the day on which a block starts.
func dayOf(id auth.OrgID, blockKey []byte) int64 {
	_, start := splitBlockKey(id, blockKey)
	return floor(start.milli, day)
}

// tierOf returns a block's key up to its tier.
func tierOf(id auth.OrgID, blockKey []byte) []byte {
	prefix, _ := splitBlockKey(id, blockKey)
	return prefix
}

// endOfTier returns a key between the blocks of a tier and those of the next.
func endOfTier(tier []byte) []byte { return slices.Concat(tier, []byte{0xff}) }

// justAfter returns the smallest key that is greater than k.
func justAfter(k []byte) []byte { return slices.Concat(k, []byte{0}) }
