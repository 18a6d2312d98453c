package partition

import (
	"context"
	"errors"
	"iter"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// A snapshot exports the partitions of an organisation one after the other.
type snapshot struct{ engine.Snapshot }

// Snapshot implements engine.Backups.
func (e *Engine) Snapshot() (engine.Snapshot, func() bool, error) {
	below, resume, err := e.Managed.Snapshot()
	if err != nil {
		return nil, nil, err
	}
	return snapshot{below}, resume, nil
}

// Unwrap returns the snapshot of the engine below if that has the organisation in one piece, and otherwise s.
func Unwrap(ctx context.Context, s engine.Snapshot, org auth.OrgID) engine.Snapshot {
	wrapped, ok := s.(snapshot)
	if !ok {
		return s
	}
	layout, err := wrapped.layout(ctx, org)
	if err != nil || layout.Count > 1 {
		return s
	}
	return wrapped.Snapshot
}

func (s snapshot) layout(ctx context.Context, org auth.OrgID) (engine.Layout, error) {
	return embedded.LayoutOfExport(s.Snapshot.Outline(ctx, org))
}

// eachPartition works during a change of layout too: a restore completes that, as a start after a crash does.
func (s snapshot) eachPartition(ctx context.Context, org auth.OrgID, fn func(id auth.OrgID) error) error {
	layout, err := s.layout(ctx, org)
	for partition := 0; partition < layout.Partitions() && err == nil; partition++ {
		err = fn(engine.PartitionID(org, partition))
	}
	return err
}

// Export implements engine.Snapshot.
func (s snapshot) Export(ctx context.Context, org auth.OrgID) engine.Records {
	return func(add func(key, value []byte) error) error {
		return s.eachPartition(ctx, org, func(id auth.OrgID) error { return s.Snapshot.Export(ctx, id)(add) })
	}
}

// Outline implements engine.Snapshot.
func (s snapshot) Outline(ctx context.Context, org auth.OrgID) engine.Records {
	return func(add func(key, value []byte) error) error {
		return s.eachPartition(ctx, org, func(id auth.OrgID) error { return s.Snapshot.Outline(ctx, id)(add) })
	}
}

// Check implements engine.Snapshot.
func (s snapshot) Check(ctx context.Context, org auth.OrgID) (queued, retained int64, err error) {
	err = s.eachPartition(ctx, org, func(id auth.OrgID) error {
		q, r, err := s.Snapshot.Check(ctx, id)
		queued += q
		retained += r
		return err
	})
	return queued, retained, err
}

func noRecords(func(key, value []byte) error) error { return nil }

func nothing() error { return nil }

// Import implements engine.Backups. The organisation gets the layout of the records. The other partitions
// are replaced within the import of partition 0, which keeps clients out and reports an interruption.
func (e *Engine) Import(ctx context.Context, org auth.OrgID, records engine.Records, before func() error) error {
	defer e.layouts.Delete(org)
	old, err := e.Managed.Layout(ctx, org)
	if err != nil {
		return err
	}
	in := newSplitter(records)
	defer in.stop()
	last := 0
	importAll := func(add func(key, value []byte) error) error {
		in.advance()
		err := in.recordsOf(org)(add)
		for err == nil && in.more {
			id := embedded.PartitionOfRecord(in.key)
			owner, partition := engine.SplitID(id)
			if owner != org || partition <= last {
				return errors.New("a stored record is not of this organisation")
			}
			last = partition
			err = e.Managed.Import(ctx, id, in.recordsOf(id), nothing)
		}
		return err
	}
	err = e.Managed.Import(ctx, org, importAll, func() error { return e.emptyUpTo(ctx, org, old.Partitions()-1, before) })
	if err == nil {
		return nil
	}
	if in.err != nil {
		err = in.err // as it was before it crossed a link
	}
	if cleaning := e.emptyUpTo(context.WithoutCancel(ctx), org, last, nothing); cleaning != nil {
		return errors.Join(err, cleaning)
	}
	return err
}

// emptyUpTo keeps clients out of the partitions from 1 to last, calls before, and empties them if that succeeds.
func (e *Engine) emptyUpTo(ctx context.Context, org auth.OrgID, last int, before func() error) error {
	if last == 0 {
		return before()
	}
	return e.Managed.Import(ctx, engine.PartitionID(org, last), noRecords, func() error { return e.emptyUpTo(ctx, org, last-1, before) })
}

// Remove deletes one partition with its layout, if check succeeds once nobody can use it.
func (e *Engine) Remove(ctx context.Context, org auth.OrgID, partition int, check func() error) error {
	defer e.layouts.Delete(org)
	return e.Managed.Import(ctx, engine.PartitionID(org, partition), noRecords, check)
}

// A splitter divides an export into the runs of its partitions.
type splitter struct {
	next func() (key, value []byte, ok bool)
	stop func()

	key, value []byte // the next record, if there are more
	more       bool
	err        error
}

func newSplitter(records engine.Records) *splitter {
	s := new(splitter)
	s.next, s.stop = iter.Pull2(func(yield func(key, value []byte) bool) {
		s.err = records(func(key, value []byte) error {
			if !yield(key, value) {
				return context.Canceled
			}
			return nil
		})
	})
	return s
}

func (s *splitter) advance() { s.key, s.value, s.more = s.next() }

func (s *splitter) recordsOf(id auth.OrgID) engine.Records {
	return func(add func(key, value []byte) error) error {
		for s.more && embedded.PartitionOfRecord(s.key) == id {
			if err := add(s.key, s.value); err != nil {
				return err
			}
			s.advance()
		}
		return s.err
	}
}
