package tsdb

import (
	"context"

	"github.com/cockroachdb/pebble/v2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/keyhash"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// MaxPartitions is how many stores one history can be divided among. It is part of the stored format.
const MaxPartitions = 64

// A Partition is the set of sources in one of several stores.
type Partition struct{ Index, Of int }

// PartitionOf returns which of n partitions has a source. It is part of the stored format.
func PartitionOf(source string, n int) int {
	return keyhash.Of(source, n)
}

// share returns the partition's part of a bound on the whole history.
func (p Partition) share(total int64) int64 { return total / int64(max(p.Of, 1)) }

// ownNumber returns the first number from n on that the partition may give to a channel or a record of
// the journal. Partitions take turns by page, so their records fit into one store as they are.
func (p Partition) ownNumber(n int64) int64 {
	for p.Of > 0 && n/pageSize%MaxPartitions != int64(p.Index) {
		n = pageOf(n) + pageSize
	}
	return n
}

func (s *Store) checkLeading() error {
	if s.options.Leading != nil && !s.options.Leading() {
		return errs.E(errs.Unavailable, "the cluster is changing its leader; try again")
	}
	return nil
}

// Usage holds the amounts that count against an organisation's limits.
type Usage struct{ Bytes, Channels int64 }

// MaxGrowth returns the most that appending readings can add to a Usage.
func MaxGrowth(readings []Reading) Usage {
	growth := Usage{Channels: int64(len(readings))}
	for i := range readings {
		r := &readings[i]
		p := Point{Text: r.Text}
		growth.Bytes += p.cost() + int64(len(r.Source)+len(r.Channel)+channelOverhead)
	}
	return growth
}

// A Status is a store's state for an organisation as a whole.
type Status struct {
	Usage    Usage
	Progress map[int]Progress // by queue; those at their beginning are left out
}

// Status returns the status of an organisation.
func (s *Store) Status(ctx context.Context, id auth.OrgID) (status Status, err error) {
	err = s.with(ctx, id, func(o *org) error {
		return o.locked(ctx, func() error {
			status = Status{Usage{o.bytes, o.channels}, map[int]Progress{}}
			for queue, stored := range o.queues {
				if stored.progress.Position != 0 || len(stored.progress.Ahead) > 0 {
					status.Progress[queue] = stored.progress
				}
			}
			return nil
		})
	})
	return status, err
}

// Clear deletes everything of an organisation. Unlike Drop, it may run beside other calls.
func (s *Store) Clear(ctx context.Context, id auth.OrgID) error {
	return s.Import(ctx, id, func(func(key, value []byte) error) error { return nil })
}

// Has reports whether an organisation has data.
func (s *Store) Has(id auth.OrgID) (bool, error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: key(id, 0), UpperBound: key(id, keyEnd)})
	if err != nil {
		return false, err
	}
	found := it.First()
	return found, it.Close()
}
