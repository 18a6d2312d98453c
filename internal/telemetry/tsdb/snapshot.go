package tsdb

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A snapshot is the whole store at one moment. Close it before the store.
type snapshot struct{ data *pebble.Snapshot }

// Snapshot takes a snapshot.
func (s *Store) Snapshot() (Snapshot, error) {
	if err := context.Cause(s.life); err != nil {
		return nil, err
	}
	return &snapshot{s.db.NewSnapshot()}, nil
}

// Close frees the snapshot.
func (s *snapshot) Close() error { return s.data.Close() }

// Export returns the records of an organisation, for Import. Blocks come by day and
// not by channel, and those that still grow come last. So what changes between two
// exports is close together, and a backup can be incremental.
func (s *snapshot) Export(id auth.OrgID) func(add func(key, value []byte) error) error {
	return func(add func(key, value []byte) error) (err error) {
		it, err := s.data.NewIter(&pebble.IterOptions{LowerBound: key(id, 0), UpperBound: key(id, keyEnd)})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, it.Close()) }()
		for it.First(); it.Valid() && bytes.Compare(it.Key(), key(id, keyBlock)) < 0; it.Next() {
			if err := add(it.Key(), it.Value()); err != nil {
				return err
			}
		}
		const growing = endOfTime
		dayOf := func(k []byte) int64 {
			_, start := splitBlockKey(id, k)
			return floor(start.milli, day)
		}
		tierOf := func(k []byte) []byte {
			prefix, _ := splitBlockKey(id, k)
			return prefix
		}
		next := map[int64][][]byte{} // the next block of each channel's tier, by its day
		for it.Valid() {
			k := bytes.Clone(it.Key())
			next[dayOf(k)] = append(next[dayOf(k)], k)
			it.SeekGE(append(bytes.Clone(tierOf(k)), 0xff))
		}
		for len(next) > 0 && it.Error() == nil {
			today := slices.Min(slices.Collect(maps.Keys(next)))
			for _, k := range slices.SortedFunc(slices.Values(next[today]), bytes.Compare) {
				if !it.SeekGE(k) {
					return it.Error()
				}
				for when := today; when == today; {
					value := bytes.Clone(it.Value())
					last := !it.Next() || !bytes.HasPrefix(it.Key(), tierOf(k))
					if last && today != growing {
						next[growing] = append(next[growing], k)
					} else if err := add(k, value); err != nil {
						return err
					}
					if it.Error() != nil {
						return it.Error()
					} else if last {
						break
					}
					k = bytes.Clone(it.Key())
					if when = dayOf(k); when != today {
						next[when] = append(next[when], k)
					}
				}
			}
			delete(next, today)
		}
		return nil
	}
}

// Import replaces the history of an organisation by the records of an Export or a Salvage.
func (s *Store) Import(ctx context.Context, id auth.OrgID, records func(func(key, value []byte) error) error) error {
	return s.with(ctx, id, func(o *org) error {
		o.tending.Lock()
		defer o.tending.Unlock()
		o.mu.Lock()
		defer o.mu.Unlock()
		b := s.db.NewBatch()
		_ = b.DeleteRange(key(id, 0), key(id, keyEnd), nil)
		rebuild := map[int64]bool{}
		err := records(func(k, value []byte) error {
			if string(orgOfKey(k)) != string(id) {
				return errRecord
			}
			if kindOfKey(k) == keyRebuild {
				rebuild[lastNumber(k)] = true
				return nil
			}
			_ = b.Set(k, value, nil)
			if b.Len() < 2<<20 {
				return nil
			}
			full := b
			b = s.db.NewBatch()
			return errors.Join(s.needRoom(), s.commit(full, pebble.Sync))
		})
		if err == nil {
			err = s.commit(b, pebble.Sync)
		}
		err = errors.Join(err, o.read())
		if err != nil {
			return err
		}
		return o.rebuild(ctx, rebuild)
	})
}
