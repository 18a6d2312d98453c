package prom

import (
	"context"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
)

// turns is a semaphore that organisations share. Those that wait are served round robin.
// An organisation gets a further turn only while it holds fewer than are free, so the
// last free turn always goes to one that has none.
type turns struct {
	perOrg int

	mu    sync.Mutex // guards the fields below and the queues
	free  int
	queue []*orgQueue // organisations that hold a turn or wait, the next to be served first
}

// An orgQueue is the requests of one organisation.
type orgQueue struct {
	org     auth.OrgID
	held    int
	waiting []chan struct{} // each is closed when it gets its turn
}

func newTurns(total, perOrg int) *turns { return &turns{free: total, perOrg: perOrg} }

// take waits for a turn, and returns the function that gives it back.
func (t *turns) take(ctx context.Context, org auth.OrgID) (release func(), err error) {
	granted := make(chan struct{})
	q := t.join(org, granted)
	release = func() { t.leave(q, granted) }
	select {
	case <-granted:
		return release, nil
	case <-ctx.Done():
		release()
		return nil, errs.E(errs.Unavailable, "too many queries are running; try again")
	}
}

func (t *turns) join(org auth.OrgID, granted chan struct{}) *orgQueue {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.queue, func(q *orgQueue) bool { return q.org == org })
	if i < 0 {
		i = len(t.queue)
		t.queue = append(t.queue, &orgQueue{org: org})
	}
	q := t.queue[i]
	q.waiting = append(q.waiting, granted)
	t.grant()
	return q
}

// leave ends a request, whether it holds a turn or still waits.
func (t *turns) leave(q *orgQueue, granted chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(q.waiting, granted); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	} else {
		q.held--
		t.free++
	}
	t.moveToBack(q)
	t.grant()
}

// grant hands out the free turns.
func (t *turns) grant() {
	for {
		i := slices.IndexFunc(t.queue, func(q *orgQueue) bool {
			return len(q.waiting) > 0 && q.held < min(t.perOrg, t.free)
		})
		if i < 0 {
			return
		}
		q := t.queue[i]
		close(q.waiting[0])
		q.waiting = q.waiting[1:]
		q.held++
		t.free--
		t.moveToBack(q)
	}
}

// moveToBack puts an organisation behind all others, or forgets it if it has no requests.
func (t *turns) moveToBack(q *orgQueue) {
	t.queue = slices.DeleteFunc(t.queue, func(other *orgQueue) bool { return other == q })
	if q.held > 0 || len(q.waiting) > 0 {
		t.queue = append(t.queue, q)
	}
}
