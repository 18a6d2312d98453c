package alarm

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/storage/store"
)

// upkeep is the state of a board's work that grows with the fleet.
type upkeep struct {
	mu                        sync.Mutex // held during maintain, and taken before the board's
	members, orphans, pruning schedule
}

// A schedule repeats a job, less often if it takes long.
type schedule struct {
	last  time.Time
	pause time.Duration
}

func (c *schedule) due(now time.Time) bool { return now.Sub(c.last).Abs() >= c.pause }

// run runs job if it is due. The next run waits for every, or for factor times this run's duration beyond its first second.
func (c *schedule) run(now time.Time, every time.Duration, factor int64, job func() error) error {
	if !c.due(now) {
		return nil
	}
	began := time.Now()
	err := job()
	c.last, c.pause = now, max(every, time.Duration(factor)*(time.Since(began)-time.Second))
	return err
}

// errReplaced ends the work for a rule that no longer runs.
var errReplaced = errors.New("the rule was replaced")

// withRule is withBoard for a rule that may have been replaced since the lock was last held.
func (s *Service) withRule(ctx context.Context, b *board, r *running, fn func() error) error {
	var replaced error
	err := s.withBoard(ctx, b.org, func(context.Context, *board) error {
		if !slices.Contains(b.rules[r.Channel], r) {
			replaced = errReplaced
			return nil
		}
		return fn()
	})
	if err != nil {
		return err
	}
	return replaced
}

// maintain does a board's long jobs, unless they are under way. It holds the board's lock for a batch at a time.
func (s *Service) maintain(ctx context.Context, b *board) error {
	if !b.upkeep.mu.TryLock() {
		return nil
	}
	defer b.upkeep.mu.Unlock()
	ctx = store.ForOrg(ctx, string(b.org))
	b.mu.Lock()
	rules, cleanups, hasDevices := slices.Collect(b.all), b.cleanups, len(b.rules) > 0 && b.settings.Table.HasDevices()
	b.mu.Unlock()
	eachRule := func(job func(context.Context, *board, *running) error) (failed error) {
		for _, r := range rules {
			if err := job(ctx, b, r); !errors.Is(err, errReplaced) {
				failed = errors.Join(failed, err)
			}
		}
		return failed
	}
	_, err := s.Standing(ctx, b.org) // so that no page has to read it
	follow := func() error { return errors.Join(eachRule(s.followMembers), eachRule(s.followGroup)) }
	err = errors.Join(err, b.upkeep.members.run(s.now(), refreshEvery, 2, follow))
	err = errors.Join(err, eachRule(s.loadRest))
	err = errors.Join(err, s.judgeLate(ctx, b))
	for _, c := range cleanups {
		err = errors.Join(err, s.cleanUp(ctx, b.org, c))
	}
	if hasDevices {
		clearGone := func() error { return errors.Join(eachRule(s.clearOrphans), eachRule(s.clearDisabled)) }
		err = errors.Join(err, b.upkeep.orphans.run(s.now(), orphanAfter/4, 50, clearGone))
	}
	return errors.Join(err, b.upkeep.pruning.run(s.now(), tidyEvery, 2, func() error { return s.prune(ctx, b.org, keepCleared) }))
}

// loadRest builds the watches that a rule still lacks.
func (s *Service) loadRest(ctx context.Context, b *board, r *running) error {
	b.mu.Lock()
	rule, loading := r.Rule, r.loading
	b.mu.Unlock()
	if !loading {
		return nil
	}
	err := s.eachSource(ctx, b.org, rule, func(sources []string) error { return s.reviewInBatches(ctx, b, r, sources) })
	b.mu.Lock()
	defer b.mu.Unlock()
	r.loading = err != nil
	return err
}

func (s *Service) reviewInBatches(ctx context.Context, b *board, r *running, sources []string) error {
	for some := range slices.Chunk(sources, s.batch) {
		if err := s.withRule(ctx, b, r, func() error { return s.review(ctx, b, r, some) }); err != nil {
			return err
		}
	}
	return nil
}

// review is loader.review, and stores the changes. The caller holds the board's lock.
func (s *Service) review(ctx context.Context, b *board, r *running, sources []string) error {
	l := s.newLoader(b)
	if err := l.review(ctx, r, sources, true); err != nil {
		return err
	}
	return s.apply(ctx, b.org, l.changes)
}
