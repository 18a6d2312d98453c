package delivery

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// A place says which messages a worker has.
type place struct {
	Key       Key
	Layout    engine.Layout
	Partition int
}

// A placement says which workers a job has, and where.
type placement struct {
	layout    engine.Layout
	onLeaders bool
}

// A group is the parts of one job.
type group struct {
	key     Key
	crowded atomic.Bool  // the parts take turns at the destination's connections
	percent atomic.Int64 // how full the backlog was at the last check

	// Owned by the Runner's goroutine.
	version   string
	placement placement
	slots     worklink.Slots // of the parts; nil: those have ended for good, and must be replaced
	limit     size           // of each part's queue

	mu    sync.Mutex // guards the fields below, which only the Runner's goroutine replaces
	job   *Job
	parts []*part // by partition
}

func (g *group) current() (*Job, []*part) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.job, g.parts
}

// inParallel returns the results of fn in the order of all, so that a node that hangs delays its caller only once.
func inParallel[T, Result any](all []T, fn func(T) Result) []Result {
	results := make([]Result, len(all))
	var running sync.WaitGroup
	for i, one := range all {
		running.Go(func() { results[i] = fn(one) })
	}
	running.Wait()
	return results
}

// release ends the workers for good, and leaves their messages to their successors.
func (g *group) release(ctx context.Context) {
	_ = g.slots.Each(func(p int, slot *worklink.Slot) error { // it cannot fail
		slot.Stop(ctx, false)
		if !g.placement.onLeaders { // there, Finish has done it
			g.parts[p].local.release(ctx)
		}
		return nil
	})
	g.slots = nil
}

// assign gives a stopped group a new definition of its job.
func (g *group) assign(job *Job, version string) {
	g.version, g.limit = version, job.limit()
	g.crowded.Store(false)
	for _, p := range g.parts {
		p.local.assign(job, version)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.job = job
}

// placementOf returns the placement that a group should have or, with an error, the one that it has.
func (r *Runner) placementOf(ctx context.Context, g *group) (placement, error) {
	if g.job.Source != nil {
		return placement{}, nil
	}
	layout, err := partition.LayoutOf(ctx, r.cfg.Engine, g.key.Org)
	if err != nil {
		return g.placement, err
	}
	onLeaders := layout.Partitions() > 1 && r.cfg.Dial != nil && g.job.Export != nil
	if !onLeaders || g.job.Pinned == nil {
		return placement{layout, onLeaders}, nil
	}
	pinned, err := g.job.Pinned(ctx)
	if err != nil {
		return g.placement, err
	}
	return placement{layout, !pinned}, nil
}

// replaceParts gives a group the parts for another placement. Queues and positions stay as they are.
func (r *Runner) replaceParts(ctx context.Context, g *group, to placement) error {
	g.release(ctx)
	slots := make(worklink.Slots, to.layout.Partitions())
	parts := make([]*part, len(slots))
	for p := range parts {
		l := &ledger{r, g.key, to.layout, p}
		stored, err := l.load(ctx)
		if err != nil {
			return err
		}
		parts[p] = r.newPart(place{g.key, to.layout, p}, to.onLeaders, stored)
		parts[p].local.assign(g.job, g.version)
		slots[p] = parts[p].slot
	}
	g.placement, g.slots = to, slots
	g.mu.Lock()
	defer g.mu.Unlock()
	g.parts = parts
	return nil
}

// startParts starts the parts that are not running. A part that fails does not keep the others from starting.
func (r *Runner) startParts(ctx context.Context, g *group) error {
	if limit := r.nextLimit(ctx, g); limit != g.limit {
		g.slots.Stop(ctx, false)
		g.limit = limit
	}
	return errors.Join(inParallel(g.parts, func(p *part) error { return p.start(ctx, g.limit) })...)
}
