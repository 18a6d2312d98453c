package brokerlink

import (
	"context"
	"iter"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// maxChanges is how many changes may wait for a receiver. Beyond that it renews everyone.
const maxChanges = 4096

var errMissed = errs.E(errs.Unavailable, "changes of grants may have been missed")

// A pong grants a lease and carries every change since the previous one. A front has one
// ping in flight at a time, so a lease cannot overtake a change.
type pong struct {
	Granted bool
	Missed  bool
	Changes []auth.Change
}

const ping rpc.Method[none, pong] = "control.ping"

// Lease returns nil while the front may serve clients, and otherwise the reason. It reads
// the clock, so it is right at once in a process that was suspended.
func (f *Front) Lease() error {
	if f.left() > 0 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.why
}

func (f *Front) left() time.Duration { return time.Duration(f.until.Load()) - time.Since(f.epoch) }

// keepLease pings control until the link fails.
func (f *Front) keepLease(ctx context.Context, u *uplink) error {
	for {
		sent := time.Since(f.epoch)
		p, err := ping.Call(ctx, u.conn, none{})
		if err != nil {
			return err
		}
		if p.Granted {
			f.extend(u, p, sent+leaseTime)
		}
	}
}

func (f *Front) extend(u *uplink, p pong, until time.Duration) {
	f.leasing.Lock()
	defer f.leasing.Unlock()
	f.expire()
	f.until.Store(int64(until))
	// Clients that outlive a link may have been revoked before the next one came up.
	relinked := !u.leased.Swap(true) && f.serving
	if relinked || p.Missed || !f.serving {
		signal(f.resume)
	}
	f.serving = true
	f.update(func() { f.announce(p.Changes, p.Missed || relinked) })
}

// expire ends all connections if the lease has run out. leasing is held.
func (f *Front) expire() {
	if why := f.Lease(); why != nil && f.serving {
		f.serving = false
		f.cfg.Log.Warn("the broker cannot learn of revocations, and disconnects its clients", "err", why)
		f.update(func() {})
		f.cfg.Lapsed(why)
	}
}

func (f *Front) watchLease(ctx context.Context) {
	for sleep.For(ctx, max(f.left(), redialPause)) {
		f.leasing.Lock()
		f.expire()
		f.leasing.Unlock()
	}
}

// catchUp brings control and the broker up to date after each gap.
func (f *Front) catchUp(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.resume:
		}
		f.retell()
		if err := f.cfg.Resumed(ctx); err != nil && sleep.For(ctx, time.Second) && f.Lease() == nil {
			f.cfg.Log.Warn("cannot recover wills and apply deletions; retrying", "err", err)
			signal(f.resume)
		}
	}
}

// announce passes changes to the listeners. mu is held.
func (f *Front) announce(changes []auth.Change, missed bool) {
	for l := range f.listeners {
		if missed || len(l)+len(changes) > cap(l) {
			delete(f.listeners, l)
			close(l)
			continue
		}
		for _, c := range changes {
			l <- c
		}
	}
}

// Changes implements auth.Verifier.
func (f *Front) Changes(ctx context.Context) iter.Seq2[auth.Change, error] {
	l := make(chan auth.Change, maxChanges)
	f.update(func() { f.listeners[l] = none{} })
	leave := func() { f.update(func() { delete(f.listeners, l) }) }
	stop := context.AfterFunc(ctx, leave)
	return func(yield func(auth.Change, error) bool) {
		defer stop()
		defer leave()
		for {
			select {
			case <-ctx.Done():
				return
			case c, ok := <-l:
				if !ok {
					yield(c, errMissed)
				}
				if !ok || !yield(c, nil) {
					return
				}
			}
		}
	}
}

// follow collects changes for the front's next ping, starting with those in seq.
func (p *peer) follow(seq iter.Seq2[auth.Change, error]) {
	for p.ctx.Err() == nil {
		for c, err := range seq {
			if err != nil {
				break
			}
			p.collect(false, c)
		}
		seq = p.hub.cfg.Broker.Verifier.Changes(p.ctx) // before the front renews everyone
		p.collect(true)
		sleep.For(p.ctx, time.Millisecond)
	}
}

func (p *peer) collect(missed bool, changes ...auth.Change) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Changes = append(p.next.Changes, changes...); missed || len(p.next.Changes) > maxChanges {
		p.next = pong{Missed: true}
	}
	signal(p.wake)
}

func (p *peer) ping(ctx context.Context, _ none) (answer pong, _ error) {
	select {
	case <-p.wake:
	case <-ctx.Done():
	case <-time.After(pingHold):
	}
	if leading := p.hub.cfg.Leading; !p.admitted.Load() || leading != nil && !leading() {
		return answer, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	answer, p.next = p.next, pong{}
	answer.Granted, p.granted = true, time.Now()
	return answer, nil
}
