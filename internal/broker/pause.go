package broker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// A broker with a Lease learns of revocations from another process. While it cannot, its clients are paused:
// they stay connected, but no message is accepted from them or sent to them. Afterwards each client resumes
// as soon as its own grant is confirmed, and those that have something to send or receive resume first.

// MaxPause is how long clients wait for a part of the server before they are disconnected.
const MaxPause = 15 * time.Second

const (
	recheckEvery = 100 * time.Millisecond
	// sweepStep is how many idle clients are confirmed between two checks of the waiting clients.
	sweepStep = 512
)

// pauses holds the connections that wait to resume.
type pauses struct {
	doubted atomic.Uint64 // the number of changes seen at the latest Doubt
	wake    chan struct{}

	mu      sync.Mutex // guards the fields below; nothing else is locked under it
	waiting map[*conn]*pause
	sweep   bool // all grants in doubt are to be confirmed
}

// A pause records since when a connection has waited, and why the last attempt to confirm its grant failed.
type pause struct {
	since   time.Time
	failure error
}

// add registers a paused connection for resumePaused to check. failure may be nil.
func (p *pauses) add(c *conn, failure error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == nil {
		p.waiting = map[*conn]*pause{}
	}
	if p.waiting[c] == nil {
		p.waiting[c] = &pause{since: time.Now()}
	}
	if failure != nil {
		p.waiting[c].failure = failure
	} else {
		p.signal()
	}
}

func (p *pauses) signal() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

func (b *Broker) lease() error {
	if b.cfg.Lease == nil {
		return nil
	}
	return b.cfg.Lease()
}

// Doubt says that changes of grants may have been missed. Call it before Config.Lease returns nil again.
func (b *Broker) Doubt() {
	p := &b.pauses
	p.mu.Lock()
	defer p.mu.Unlock()
	p.doubted.Store(b.changes.Add(1))
	p.sweep = true
}

// DoubtSome is Doubt for the clients for which changed returns true. It returns their number, and the number of all clients.
func (b *Broker) DoubtSome(changed func(auth.Ref) bool) (doubted, all int) {
	// Counting comes first, so a login or a renewal that is under way asks again.
	b.changes.Add(1)
	conns := b.allConns()
	for _, c := range conns {
		if changed(c.grant.Load().Ref()) {
			c.markDoubted()
			doubted++
		}
	}
	b.pauses.mu.Lock()
	defer b.pauses.mu.Unlock()
	b.pauses.sweep = true
	return doubted, len(conns)
}

// Sweeping reports whether a change that concerns many clients is still being applied.
func (b *Broker) Sweeping() bool { return len(b.sweeps) > 0 }

// Resume says that Config.Lease returns nil again.
func (b *Broker) Resume() { b.pauses.signal() }

// trusted reports whether the connection's grant may decide now.
func (c *conn) trusted() bool {
	lease := c.b.cfg.Lease
	return lease == nil || lease() == nil && c.checked.Load() > max(c.b.pauses.doubted.Load(), c.doubted.Load())
}

// isOutage reports whether err says nothing about a client, because the Verifier could not answer.
func isOutage(err error) bool {
	return errs.CodeOf(err) == errs.Unavailable || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// doubt pauses a connection whose grant could not be renewed.
func (c *conn) doubt(why error) {
	c.markDoubted()
	c.checked.Store(0)
	c.b.pauses.add(c, why)
}

// markDoubted invalidates every confirmation of the grant that was requested before the latest change, even one that is stored later.
func (c *conn) markDoubted() {
	c.b.pauses.mu.Lock()
	defer c.b.pauses.mu.Unlock()
	c.doubted.Store(c.b.changes.Load())
}

// pausedLocked reports whether the connection must wait, and if so arranges for it to resume later. out.mu is held.
func (c *conn) pausedLocked() bool {
	o := &c.out
	if !o.paused && !c.trusted() {
		o.paused = true
		o.hold++
		c.b.pauses.add(c, nil)
	}
	return o.paused
}

// awaitTrust makes the reader wait while the connection is paused.
func (c *conn) awaitTrust() error {
	if !c.trusted() {
		c.block()
		c.out.mu.Lock()
		for c.out.end == nil && c.pausedLocked() {
			c.out.room.Wait()
		}
		c.out.mu.Unlock()
	}
	if c.b.cfg.Lease != nil && c.ending.Load() { // it may have been revoked meanwhile
		return errEnded
	}
	return nil
}

// resumePaused confirms the grants that are in doubt whenever there is a lease, until Shutdown.
func (b *Broker) resumePaused() {
	p := &b.pauses
	var idle []*conn // the connections that the latest sweep has not confirmed yet
	for b.watch.Err() == nil {
		if len(idle) == 0 || b.lease() != nil {
			select {
			case <-p.wake:
			case <-time.After(sleep.Aligned(recheckEvery)):
			case <-b.watch.Done():
			}
		}
		if b.lease() != nil {
			continue
		}
		p.mu.Lock()
		waiting, sweep := slices.Collect(maps.Keys(p.waiting)), p.sweep
		p.sweep = false
		p.mu.Unlock()
		if sweep {
			idle = b.allConns()
		}
		for some := range slices.Chunk(waiting, sweepStep) {
			b.confirm(some)
			for _, c := range some {
				c.goOn()
			}
		}
		step := min(len(idle), sweepStep)
		b.confirm(idle[:step])
		idle = idle[step:]
	}
}

// confirm renews those of conns that are open and not trusted.
func (b *Broker) confirm(conns []*conn) {
	doubtful := slices.DeleteFunc(slices.Clone(conns), func(c *conn) bool { return c.ending.Load() || c.trusted() })
	if len(doubtful) > 0 && b.lease() == nil {
		b.renew(doubtful)
		return
	}
	for _, c := range doubtful {
		b.pauses.add(c, nil)
	}
}

// goOn resumes a connection that is trusted again. It closes a connection whose grant has stayed unconfirmed for too long.
func (c *conn) goOn() {
	o, p := &c.out, &c.b.pauses
	o.mu.Lock()
	defer o.mu.Unlock()
	p.mu.Lock()
	waited := *p.waiting[c]
	over := o.end != nil || c.trusted()
	if over {
		delete(p.waiting, c)
	}
	p.mu.Unlock()
	switch {
	case !over && waited.failure != nil && time.Since(waited.since) > MaxPause:
		c.endLocked(endAway(waited.failure))
	case over && o.paused:
		o.paused = false
		c.drainLocked()
		c.releaseLocked()
		o.room.Broadcast()
	}
}
