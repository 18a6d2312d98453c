package history

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// orgLocks keep an organisation's backfill apart from its other writers. They outlast its recorders.
type orgLocks struct {
	backfill sync.Mutex   // held during a slice, and taken before Service.following
	batches  sync.RWMutex // a batch begins with the read lock, which it takes before recorder.storing

	conversion conversionPosition // guarded by backfill
}

func (s *Service) locksOf(org auth.OrgID) *orgLocks {
	locks, _ := s.locks.LoadOrStore(org, new(orgLocks))
	return locks.(*orgLocks)
}

// holdBackfill waits for the current backfill slice, which may have read data that is about to change. No other slice begins until release.
func (s *Service) holdBackfill(org auth.OrgID) (release func()) {
	lock := &s.locksOf(org).backfill
	lock.Lock()
	return func() {
		lock.Unlock()
		s.backfillDue.Notify()
	}
}

// betweenBatches runs fn while an organisation's events wait in their queues. The next batch reads the latest readings again,
// so a running total goes on from exactly where fn has left it.
func (s *Service) betweenBatches(ctx context.Context, org auth.OrgID, fn func() error) error {
	return s.holdBatches(ctx, org, func() error {
		defer s.historyChanged(org)
		if found, running := s.running.Load(org); running {
			r := found.(*recorder)
			r.storing.Lock()
			r.calculator.forget()
			r.storing.Unlock()
		}
		return fn()
	})
}

// holdBatches runs fn while an organisation's events wait in their queues.
func (s *Service) holdBatches(ctx context.Context, org auth.OrgID, fn func() error) error {
	batches := &s.locksOf(org).batches
	batches.Lock()
	defer batches.Unlock()
	found, running := s.running.Load(org)
	if !running {
		return fn()
	}
	waiting, cancel := context.WithTimeout(ctx, workerTimeout)
	defer cancel()
	inBatch := func(d *delegate) bool { return d.inBatch.Load() }
	for slices.ContainsFunc(found.(*recorder).remote, inBatch) {
		if !sleep.For(waiting, 10*time.Millisecond) {
			return worklink.ErrNoWorker
		}
	}
	return fn()
}

// deviceChanged is historyChanged for one device, within holdBatches. Workers can only be told to forget all of them.
func (s *Service) deviceChanged(ctx context.Context, org auth.OrgID, source string) {
	found, _ := s.running.Load(org)
	r, running := found.(*recorder)
	lineages, err := s.Devices.Lineages(ctx, org)
	if !running || r.remote != nil || err != nil {
		s.historyChanged(org)
		return
	}
	key, _ := storedName(lineages, source)
	r.storing.Lock()
	defer r.storing.Unlock()
	r.calculator.forgetDevice(key)
	if r.calculator.hasSensors {
		r.calculator.forget()
	}
}

// isPaused reports whether an organisation is within Paused.
func (s *Service) isPaused(org auth.OrgID) bool {
	s.following.Lock()
	defer s.following.Unlock()
	return slices.Contains(s.paused, org)
}
