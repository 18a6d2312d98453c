package modbus

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	// unitShare and blockShare bound the time that the line spends on unanswered requests: a fifth
	// for silent units, and a tenth for the blocks that live units ignore.
	unitShare  = 5
	blockShare = 10
	// longSilent is the number of consecutive failed polls at which a unit's priority stops falling.
	longSilent = 3
)

// A retrySchedule keeps requests that will probably time out from starving the others on a bus.
//
// A unit whose last poll failed waits for its turn, and only one has the turn. If it fails again, the
// line belongs to the live units for four times as long as that took. So with 16 silent units and a
// timeout of 1 s, one is tried every 5 s, and each every 80 s. A retry that succeeds costs no pause,
// so that all are back at once when their power returns. Units that have failed less often go first,
// so that one lost answer does not put a unit behind those that are off for the weekend.
type retrySchedule struct {
	mu        sync.Mutex // guards the fields below
	live      map[*Poller]bool
	waiting   []*retry // in the order of their turns; the first has the turn
	nextUnit  time.Time
	nextBlock time.Time
}

// A retry is a unit that waits for its turn, or has it.
type retry struct {
	failures int
	turn     chan struct{} // closed when the turn begins
}

// noteLive records whether the last poll of p succeeded.
func (s *retrySchedule) noteLive(p *Poller, live bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !live {
		delete(s.live, p)
		return
	}
	if s.live == nil {
		s.live = map[*Poller]bool{}
	}
	s.live[p] = true
}

// await returns when a unit may be tried again, or ctx has ended. The caller must call finish.
func (s *retrySchedule) await(ctx context.Context, failures int) *retry {
	r := &retry{failures: min(failures, longSilent), turn: make(chan struct{})}
	s.mu.Lock()
	s.waiting = append(s.waiting, r)
	slices.SortStableFunc(s.waiting[1:], func(a, b *retry) int { return cmp.Compare(a.failures, b.failures) })
	if len(s.waiting) == 1 {
		close(r.turn)
	}
	s.mu.Unlock()
	select {
	case <-r.turn:
	case <-ctx.Done():
	}
	s.mu.Lock()
	pause := time.Until(s.nextUnit)
	s.mu.Unlock()
	sleep.For(ctx, pause)
	return r
}

// finish passes the turn on. wasted is how long the line has waited for the unit in vain.
func (s *retrySchedule) finish(r *retry, wasted time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.live) > 0 {
		s.nextUnit = time.Now().Add((unitShare - 1) * wasted)
	}
	i := slices.Index(s.waiting, r)
	s.waiting = slices.Delete(s.waiting, i, i+1)
	if i == 0 && len(s.waiting) > 0 {
		close(s.waiting[0].turn)
	}
}

// reserveBlock returns when to ask again for a block that a live unit has ignored.
func (s *retrySchedule) reserveBlock(wasted time.Duration) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := time.Now().Add(max(restFor, time.Until(s.nextBlock)))
	s.nextBlock = at.Add(blockShare * wasted)
	return at
}
