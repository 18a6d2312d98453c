package tsdb

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A LocalSnapshot is the Snapshot of a Store. Close it before the store.
type LocalSnapshot struct {
	data    *pebble.Snapshot
	opened  uint64                   // the stamp of the store's opening
	changed map[auth.OrgID]dayStamps // nil: unknown
}

// Snapshot takes a snapshot.
func (s *Store) Snapshot() (Snapshot, error) {
	if err := context.Cause(s.life); err != nil {
		return nil, err
	}
	if err := s.checkLeading(); err != nil {
		return nil, err
	}
	if s.options.Replica != nil { // other nodes write to it too
		return &LocalSnapshot{data: s.db.NewSnapshot()}, nil
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	return &LocalSnapshot{data: s.db.NewSnapshot(), opened: s.opened, changed: s.copyStamps()}, nil
}

// Close frees the snapshot.
func (s *LocalSnapshot) Close() error { return s.data.Close() }

func (s *LocalSnapshot) newIter(id auth.OrgID) (*pebble.Iterator, error) {
	return s.data.NewIter(&pebble.IterOptions{LowerBound: key(id, 0), UpperBound: key(id, keyEnd)})
}

// Import replaces the history of an organisation by the records of an Export or a Salvage.
func (s *Store) Import(ctx context.Context, id auth.OrgID, records func(func(key, value []byte) error) error) error {
	return s.with(ctx, id, func(o *org) error {
		o.tending.Lock()
		defer o.tending.Unlock()
		rebuild := map[int64]bool{}
		err := o.locked(ctx, func() error {
			o.loaded = false
			return errors.Join(s.replace(id, records, rebuild), o.load(ctx))
		})
		if err != nil {
			return err
		}
		return o.rebuild(ctx, rebuild)
	})
}

// replace stores records in place of those of an organisation, and notes the channels to rebuild.
func (s *Store) replace(id auth.OrgID, records Records, rebuild map[int64]bool) error {
	b := s.db.NewBatch()
	_ = b.DeleteRange(key(id, 0), key(id, keyEnd), nil)
	err := records(func(k, value []byte) error {
		switch {
		case string(orgOfKey(k)) != string(id):
			return errRecord
		case kindOfKey(k) == keyRebuild:
			rebuild[lastNumber(k)] = true
		case !isIndexKey(id, k): // an older node of a cluster exports the index too
			_ = b.Set(k, value, nil)
		}
		if b.Len() < 2<<20 {
			return nil
		}
		full := b
		b = s.db.NewBatch()
		return errors.Join(s.needRoomToImport(), s.commit(full, pebble.Sync))
	})
	if err != nil {
		return err
	}
	return s.commit(b, pebble.Sync)
}
