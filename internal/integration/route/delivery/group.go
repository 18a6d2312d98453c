package delivery

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// A part runs a job in one partition: a worker in this process, or a proxy for one on another node.
// Only the Runner calls assign, start and halt, one at a time.
type part interface {
	// assign gives a halted part a new definition of its job.
	assign(job *Job, version string)
	// start does nothing if the part runs.
	start(ctx context.Context, limit size) error
	// halt returns when the part writes nothing more.
	halt(ctx context.Context, how halting)
	// report includes at most head IDs.
	report(ctx context.Context, head int) report
	// tend does its share of Runner.Tend, and reports whether the destination has no connection left for it.
	tend(ctx context.Context, t tending) (crowded bool)
	// skipHead does its share of Runner.Skip.
	skipHead(ctx context.Context, ids []string) (int, error)
	// wake ends a pause, and has it look for messages to retry.
	wake()
}

// halting says how a part stops.
type halting int

const (
	abortWrite     halting = iota // at once
	finishWrite                   // after the write that is under way
	ifLost                        // likewise, but only if it needs a new session
	releaseSession                // for good, leaving its messages to a successor
	abandonSession                // for good, after abortWrite: the job is deleted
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
	percent atomic.Int64 // how full the backlog was at the last look

	// Of the Runner's goroutine.
	version   string
	placement placement
	released  bool // the parts have ended for good, and must be replaced
	limit     size // of each part's queue

	mu    sync.Mutex // guards the fields below, which only the Runner's goroutine replaces
	job   *Job
	parts []part // by partition
}

func (g *group) current() (*Job, []part) {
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

func (g *group) halt(ctx context.Context, how halting) {
	if g.released {
		return
	}
	var stopping sync.WaitGroup
	for _, p := range g.parts {
		stopping.Go(func() { p.halt(ctx, how) })
	}
	stopping.Wait()
}

// assign gives a halted group a new definition of its job.
func (g *group) assign(job *Job, version string) {
	g.version, g.limit = version, job.limit()
	g.crowded.Store(false)
	for _, p := range g.parts {
		p.assign(job, version)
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
	g.halt(ctx, releaseSession)
	g.released = true
	parts := make([]part, to.layout.Partitions())
	for p := range parts {
		l := &ledger{r, g.key, to.layout, p}
		stored, err := l.load(ctx)
		if err != nil {
			return err
		}
		at := place{g.key, to.layout, p}
		w := newWorker(&r.process, control{ledger: l}, at, stored)
		parts[p] = w
		if to.onLeaders {
			parts[p] = &proxy{dial: r.cfg.Dial, place: at, local: w}
		}
		parts[p].assign(g.job, g.version)
	}
	g.placement, g.released = to, false
	g.mu.Lock()
	defer g.mu.Unlock()
	g.parts = parts
	return nil
}

// startParts starts those that do not run. One that fails keeps no other from starting.
func (r *Runner) startParts(ctx context.Context, g *group) error {
	if limit := r.nextLimit(ctx, g); limit != g.limit {
		g.halt(ctx, finishWrite)
		g.limit = limit
	}
	return errors.Join(inParallel(g.parts, func(p part) error { return p.start(ctx, g.limit) })...)
}
