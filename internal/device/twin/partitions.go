package twin

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A worker has the events of one partition: a feed in this process, or a proxy for one on the partition's leader.
type worker interface {
	// use has it work with another configuration.
	use(ctx context.Context, c *configuration) error
	// lost reports whether it must be replaced.
	lost() bool
	stop()
}

// orgFeeds are the workers of one organisation. Except for turn, they belong to Run.
type orgFeeds struct {
	org  auth.OrgID
	turn chan struct{} // has room for one: who has it works on states

	config    *configuration
	layout    engine.Layout
	restored  time.Time
	onLeaders bool
	slots     []slot // by partition
}

// A slot has the worker of a partition, or nil.
type slot struct {
	worker worker
	using  *configuration
}

func (o *orgFeeds) stop() {
	var stopping sync.WaitGroup
	for _, x := range o.slots {
		if x.worker != nil {
			stopping.Go(x.worker.stop)
		}
	}
	stopping.Wait()
	o.slots = nil
}

// followOrg gives each partition a worker with the present configuration. One that fails holds up no other.
func (s *Service) followOrg(ctx context.Context, o *orgFeeds, v version) error {
	if restored := s.Restored(o.org); !restored.Equal(o.restored) {
		o.stop()
		o.restored, o.config = restored, nil
	}
	restoring, err := store.Read(store.ForOrg(ctx, string(o.org)), s.DB, func(tx *store.Tx) (bool, error) {
		return records.OrgRestoring(ctx, tx, o.org)
	})
	if err != nil {
		return err
	}
	if restoring { // its positions and its queues do not belong together yet
		s.supervisor.WakeSoon()
		return nil
	}
	config, err := s.configurationOf(ctx, o.org, v, o.config)
	if err != nil {
		return err
	}
	o.config = config
	layout, err := partition.LayoutOf(ctx, s.Engine, o.org)
	if err != nil {
		return err
	}
	n := layout.Partitions()
	onLeaders := s.Dial != nil && n > 1 && config.suitsLeaders(n)
	if o.slots == nil || layout != o.layout || onLeaders != o.onLeaders {
		o.stop()
		o.layout, o.onLeaders, o.slots = layout, onLeaders, make([]slot, n)
	}
	failed := make([]error, n)
	var following sync.WaitGroup
	for p := range n {
		following.Go(func() { failed[p] = s.followPartition(ctx, o, p) })
	}
	following.Wait()
	return errors.Join(failed...)
}

func (s *Service) followPartition(ctx context.Context, o *orgFeeds, p int) error {
	x := &o.slots[p]
	if x.worker != nil && x.worker.lost() {
		x.worker.stop()
		*x = slot{}
	}
	if x.worker == nil {
		w, err := s.startWorker(ctx, o, cursor{Org: o.org, Layout: o.layout, Partition: p, Restored: o.restored})
		if err != nil {
			return err
		}
		x.worker = w
	}
	if x.using == o.config {
		return nil
	}
	if err := x.worker.use(ctx, o.config); err != nil {
		return err
	}
	x.using = o.config
	return nil
}

func (s *Service) startWorker(ctx context.Context, o *orgFeeds, at cursor) (worker, error) {
	if o.onLeaders {
		return s.startProxy(ctx, at)
	}
	f := &feed{s: s, turn: o.turn}
	return f, f.open(ctx, func(restart bool) (cursor, error) { return s.openCursor(ctx, at, restart) })
}
