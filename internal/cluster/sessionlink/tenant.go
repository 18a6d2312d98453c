package sessionlink

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A tenant is one organisation on a Host. Its requests wait in a queue of their own, so that a flood
// slows nobody else.
type tenant struct {
	host          *Host
	confirmations confirmations
	recallsTopics atomic.Bool // a node has deferred clean subscribers; it is set before the Host opens

	jobsMu      sync.Mutex // guards the four fields below
	jobs        []job
	working     bool
	resumptions []func()
	resuming    bool

	mu       sync.Mutex // guards the fields below
	sessions map[engine.SessionID]*held
	total    int64 // sessions that count as connections
	byType   map[string]int64
	byOwner  map[auth.Principal]int64
	others   otherPartitions

	sharedOwners map[auth.Principal]struct{} // those with at least minSharedCount in byOwner
}

// A job is a request of a session.
type job struct {
	session *held
	frame
}

func newTenant(h *Host) *tenant {
	return &tenant{
		host: h, sessions: map[engine.SessionID]*held{},
		byType: map[string]int64{}, byOwner: map[auth.Principal]int64{}, sharedOwners: map[auth.Principal]struct{}{},
	}
}

// queue adds a job without blocking. A goroutine runs only while there are jobs.
func (t *tenant) queue(j job) {
	t.jobsMu.Lock()
	defer t.jobsMu.Unlock()
	t.jobs = append(t.jobs, j)
	if !t.working {
		t.working = true
		t.host.spawn(t.work)
	}
}

func (t *tenant) work() {
	var jobs []job
	for {
		clear(jobs)
		t.jobsMu.Lock()
		jobs, t.jobs = t.jobs, jobs[:0]
		t.working = len(jobs) > 0
		t.jobsMu.Unlock()
		if len(jobs) == 0 || t.host.awaitTurn(t.host.ctx) != nil {
			return
		}
		t.host.serveJobs(jobs)
	}
}

// queueResumption runs fn as one of the Host's transitions, without blocking. It does not wait for the Host to open.
func (t *tenant) queueResumption(fn func()) {
	t.jobsMu.Lock()
	defer t.jobsMu.Unlock()
	t.resumptions = append(t.resumptions, fn)
	if !t.resuming {
		t.resuming = true
		t.host.spawn(t.startResumptions)
	}
}

func (t *tenant) startResumptions() {
	for {
		t.jobsMu.Lock()
		all := t.resumptions
		t.resumptions, t.resuming = nil, len(all) > 0
		t.jobsMu.Unlock()
		if len(all) == 0 {
			return
		}
		for _, fn := range all {
			t.host.spawnTransition(fn)
		}
	}
}

// enter makes s the holder of its session, or returns the current holder. If limited is set, it
// refuses a connection that would exceed a limit.
func (t *tenant) enter(s *held, limited bool) (other *held, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if other := t.sessions[s.claim.ID]; other != nil {
		return other, nil
	}
	if limited && s.claim.Bounds != nil {
		if err := t.checkBounds(s.claim.ID.Owner, *s.claim.Bounds); err != nil {
			return nil, err
		}
	}
	t.sessions[s.claim.ID] = s
	t.count(s, 1)
	return nil, nil
}

// checkBounds returns an error unless there is room for another connection. mu is held.
func (t *tenant) checkBounds(owner auth.Principal, most engine.Bounds) error {
	switch typ := owner.LimitGroup(); {
	case t.total+t.others.total >= most.Org:
		return quota.Exceeded(quota.OrgConnections, most.Org)
	case t.byOwner[owner]+t.others.byOwner[owner] >= most.Client:
		return quota.Exceeded(quota.ClientConnections, most.Client)
	case typ != "" && t.byType[typ]+t.others.byType[typ] >= most.Type:
		return quota.Exceeded(quota.TypeConnections, most.Type)
	}
	return nil
}

// leave is the opposite of enter.
func (t *tenant) leave(s *held) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sessions[s.claim.ID] == s {
		delete(t.sessions, s.claim.ID)
		t.count(s, -1)
	}
}

// count adds n connections like s. mu is held.
func (t *tenant) count(s *held, n int64) {
	if s.claim.Bounds == nil {
		return
	}
	owner := s.claim.ID.Owner
	if s.claim.Bounds.Org != engine.Uncounted {
		t.total += n
		t.byType[owner.LimitGroup()] += n
	}
	if s.claim.Bounds.Client == engine.Uncounted {
		return
	}
	t.byOwner[owner] += n
	if t.byOwner[owner] >= minSharedCount {
		t.sharedOwners[owner] = struct{}{}
	} else {
		delete(t.sharedOwners, owner)
	}
	if t.byOwner[owner] == 0 {
		delete(t.byOwner, owner)
	}
}

// confirmations tracks the frames of an organisation that the nodes must confirm before any success is reported.
type confirmations struct {
	mu      sync.Mutex // guards the fields below
	marks   []mark     // at most one for each holder; replaced, never changed
	waiters []waiter
}

// A mark is the latest chunk to a node that has such a frame.
type mark struct {
	holder *holder
	chunk  uint64
}

func (m mark) met() bool {
	return m.holder.stream.confirmed.Load() >= m.chunk || isClosed(m.holder.expelled)
}

// A waiter is told when the nodes have all frames that were marked before it came.
type waiter struct {
	marks []mark
	own   *holder // is not waited for, because the answer follows those frames in its stream; may be nil
	told  listener
}

// A listener is called with nil, or with an error if the Host has stopped.
type listener interface{ confirmed(error) }

// listenerFunc makes a listener of a function.
type listenerFunc func(error)

func (f listenerFunc) confirmed(err error) { f(err) }

func (w waiter) ready() bool {
	return !slices.ContainsFunc(w.marks, func(m mark) bool { return m.holder != w.own && !m.met() })
}

// mark makes later waiters wait for a chunk.
func (t *tenant) mark(n *holder, chunk uint64) {
	c := &t.confirmations
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.ContainsFunc(c.marks, func(m mark) bool { return m.holder == n && m.chunk >= chunk }) {
		return
	}
	others := slices.DeleteFunc(slices.Clone(c.marks), func(m mark) bool { return m.holder == n || m.met() })
	c.marks = append(others, mark{n, chunk})
}

// whenConfirmed tells l, possibly before it returns, when the nodes other than own have the marked frames.
func (t *tenant) whenConfirmed(own *holder, l listener) {
	c := &t.confirmations
	c.mu.Lock()
	w := waiter{c.marks, own, l}
	if w.ready() {
		c.mu.Unlock()
		l.confirmed(nil)
		return
	}
	c.waiters = append(c.waiters, w)
	first := len(c.waiters) == 1
	if first {
		t.host.waiting.Store(t, nil)
	}
	c.mu.Unlock()
	if first {
		t.releaseWaiters() // a confirmation may have come before the Host knew of them
	}
}

// awaitConfirmed is whenConfirmed for a caller that can block.
func (t *tenant) awaitConfirmed(own *holder) error {
	done := make(chan error, 1)
	t.whenConfirmed(own, listenerFunc(func(err error) { done <- err }))
	select {
	case err := <-done:
		return err
	case <-t.host.ctx.Done():
		return errMoved
	}
}

// releaseWaiters tells the waiters whose frames are confirmed, or all if the Host has stopped.
func (t *tenant) releaseWaiters() {
	var outcome error
	if t.host.ctx.Err() != nil {
		outcome = errMoved
	}
	c := &t.confirmations
	c.mu.Lock()
	var ready []listener
	c.waiters = slices.DeleteFunc(c.waiters, func(w waiter) bool {
		if outcome == nil && !w.ready() {
			return false
		}
		ready = append(ready, w.told)
		return true
	})
	if len(c.waiters) == 0 {
		t.host.waiting.Delete(t)
	}
	c.mu.Unlock()
	for _, l := range ready {
		l.confirmed(outcome)
	}
}

func (h *Host) releaseWaiters() {
	for t := range h.waiting.Range {
		t.(*tenant).releaseWaiters()
	}
}

// awaits reports whether somebody waits for a confirmation from a node.
func (h *Host) awaits(n *holder) bool {
	for t := range h.waiting.Range {
		c := &t.(*tenant).confirmations
		c.mu.Lock()
		marked := slices.ContainsFunc(c.marks, func(m mark) bool { return m.holder == n && !m.met() })
		c.mu.Unlock()
		if marked {
			return true
		}
	}
	return false
}
