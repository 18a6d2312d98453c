package twin

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// orgFeeds are the workers of one organisation. Except for turn, they belong to Run.
type orgFeeds struct {
	org  auth.OrgID
	turn chan struct{} // has room for one token, whose holder may work on states

	config    *configuration
	layout    engine.Layout
	restored  time.Time
	onLeaders bool
	slots     worklink.Slots
	using     []*configuration // by partition; nil: its worker has none yet
}

func (o *orgFeeds) stop(ctx context.Context) {
	o.slots.Stop(ctx, false)
	o.slots = nil
}

// followOrg gives each partition a worker with the present configuration. A worker that fails does not delay the others.
func (s *Service) followOrg(ctx context.Context, o *orgFeeds, v version) error {
	if restored := s.Restored(o.org); !restored.Equal(o.restored) {
		o.stop(ctx)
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
		o.stop(ctx)
		o.layout, o.onLeaders, o.using = layout, onLeaders, make([]*configuration, n)
		for p := range n {
			o.slots = append(o.slots, s.newSlot(o, p))
		}
	}
	return o.slots.Each(func(p int, slot *worklink.Slot) error {
		if err := slot.Start(ctx); err != nil {
			return err
		}
		return o.configure(ctx, p)
	})
}

func (s *Service) newSlot(o *orgFeeds, p int) *worklink.Slot {
	c := worklink.Config{Org: o.org, Partition: p, Local: &feed{s: s, turn: o.turn}, Lost: s.supervisor.Wake}
	if o.onLeaders {
		c.Dial = s.Dial
	}
	c.Bind = func(mux *worklink.Mux) (fence func()) {
		o.using[p] = nil
		l := &ledger{s: s, exclusive: !o.onLeaders}
		l.handle(mux, cursor{Org: o.org, Layout: o.layout, Partition: p, Restored: o.restored})
		return nil
	}
	return worklink.NewSlot(c)
}

// configure gives the worker of a partition the present configuration, unless it has that.
func (o *orgFeeds) configure(ctx context.Context, p int) (err error) {
	switch worker := o.slots[p].Worker(); {
	case o.using[p] == o.config:
		return nil
	case o.onLeaders:
		_, err = useSources.Call(ctx, worker, o.config.sources)
	default:
		_, err = useModels.Call(ctx, worker, o.config)
	}
	if err != nil {
		return err
	}
	o.using[p] = o.config
	return nil
}
