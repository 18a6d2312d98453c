// Package inflight bounds the HTTP requests that a server works on at a time, and the bytes of
// their bodies, and shares both fairly between tenants.
//
// Budget.Handler counts each request for its network address. Once a handler knows the caller,
// and before it reads the body, it calls Admit, which counts the request for that caller instead.
// A request that lasts as long as its client likes then calls Stream.
package inflight

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const (
	// bytesPerRequest times the number of requests is the budget for bodies.
	bytesPerRequest = 256 << 10
	// Requests that only wait, or whose caller is not known yet, use little memory. This many of
	// each sort are allowed for every running request.
	idlePerRequest = 8
	// The size of an answer is known only once it is built, and a page of 1,000 devices can take
	// 40 MB for that. Reads keep a processor busy, so running more at a time would gain little.
	requestsPerRead = 8
	// maxWait lets a short burst through without refusals.
	maxWait = 2 * time.Second
)

// The refusals. Both mean that nothing was done.
var (
	ErrShare = errs.E(errs.Exhausted, "your organisation has too many requests in progress (https.max_requests); send fewer at a time, and try again")
	ErrBusy  = errs.E(errs.Unavailable, "the server has too many requests in progress (https.max_requests); try again")
)

// A Budget is what one server allows. It is safe for concurrent use.
type Budget struct {
	maxCharge int64 // the largest charge for one body, so that even the largest body can be admitted
	refused   atomic.Uint64

	mu                                   sync.Mutex // guards the fields below, and all tickets
	anonymous, waiting, running, streams *pool
	queue                                []*waiter // oldest first
}

// New returns a budget for that many running requests, and that many streams beside them.
func New(requests, streams int) *Budget {
	n := int64(requests)
	return &Budget{
		maxCharge: n * bytesPerRequest / 2,
		anonymous: newPool(amount{requests: n * idlePerRequest, bytes: 2 * n * bytesPerRequest}),
		waiting:   newPool(amount{requests: n * idlePerRequest}),
		running:   newPool(amount{requests: n, bytes: n * bytesPerRequest, reads: n / requestsPerRead}),
		streams:   newPool(amount{requests: int64(streams)}),
	}
}

// Refused returns how many requests the budget has refused.
func (b *Budget) Refused() uint64 { return b.refused.Load() }

// A ticket records the share of a pool that one request holds.
type ticket struct {
	pool *pool // nil: nothing
	who  Caller
	held amount
}

// move releases the share that t holds and takes an amount from another pool instead, if that pool allows it.
func (t *ticket) move(to *pool, who Caller, want amount) bool {
	if !to.take(who, want) {
		return false
	}
	t.drop()
	*t = ticket{to, who, want}
	return true
}

func (t *ticket) drop() {
	if t.pool != nil {
		t.pool.give(t.who, t.held)
		t.pool = nil
	}
}

type waiter struct {
	ticket   *ticket
	want     amount
	admitted chan struct{}
}

// Reserve takes room for a body until release is called. It is for a server without Handler,
// whose number of requests is bounded in another way.
func (b *Budget) Reserve(ctx context.Context, who Caller, size int64) (release func(), err error) {
	t := new(ticket)
	if err := b.run(ctx, t, who, amount{bytes: size}, true); err != nil {
		b.release(t)
		return nil, err
	}
	return func() { b.release(t) }, nil
}

// run moves a ticket to the running requests.
func (b *Budget) run(ctx context.Context, t *ticket, who Caller, want amount, mayWait bool) error {
	want.bytes = min(want.bytes, b.maxCharge)
	w, err := b.runOrQueue(t, who, want, mayWait)
	if w == nil {
		return err
	}
	select {
	case <-w.admitted:
	case <-time.After(maxWait):
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if t.pool == b.running {
		return nil
	}
	b.queue = slices.DeleteFunc(b.queue, func(other *waiter) bool { return other == w })
	return b.refuse(b.running, who)
}

// runOrQueue returns a waiter if the request is neither admitted nor refused yet.
func (b *Budget) runOrQueue(t *ticket, who Caller, want amount, mayWait bool) (*waiter, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t.pool == b.running || t.pool == b.streams || t.move(b.running, who, want) {
		return nil, nil
	}
	if !mayWait || !t.move(b.waiting, who, amount{requests: 1}) {
		return nil, b.refuse(b.running, who)
	}
	w := &waiter{t, want, make(chan struct{})}
	b.queue = append(b.queue, w)
	return w, nil
}

// refuse counts a refusal. Its error says whether the tenant's own requests are a cause of it.
func (b *Budget) refuse(full *pool, who Caller) error {
	b.refused.Add(1)
	if _, holds := full.tenants[who.Tenant]; holds {
		return ErrShare
	}
	return ErrBusy
}

// arrive counts a request for its address.
func (b *Budget) arrive(t *ticket, from Caller, buffered int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t.move(b.anonymous, from, amount{requests: 1, bytes: buffered}) {
		return true
	}
	b.refused.Add(1)
	return false
}

func (b *Budget) stream(t *ticket) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !t.move(b.streams, t.who, amount{requests: 1}) {
		return b.refuse(b.streams, t.who)
	}
	b.wake()
	return nil
}

// release may be called more than once.
func (b *Budget) release(t *ticket) {
	b.mu.Lock()
	defer b.mu.Unlock()
	ran := t.pool == b.running
	t.drop()
	if ran {
		b.wake()
	}
}

// wake admits the waiters that fit now. One that is over its share holds up nobody behind it.
func (b *Budget) wake() {
	rest := b.queue[:0]
	for _, w := range b.queue {
		if w.ticket.move(b.running, w.ticket.who, w.want) {
			close(w.admitted)
		} else {
			rest = append(rest, w)
		}
	}
	clear(b.queue[len(rest):])
	b.queue = rest
}
