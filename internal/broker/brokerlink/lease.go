package brokerlink

import (
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/auth/catchup"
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
	Spent   []broker.Spending `cbor:",omitempty"` // by the clients of the other fronts

	Cursor  catchup.Cursor `cbor:",omitzero"`  // the front's cursor once it has received this pong
	Backlog *backlog       `cbor:",omitempty"` // answers pingOf.Since

	ReadIndex uint64 `cbor:",omitempty"` // see replica.go; 0: control checks all logins
}

// A pingOf is a ping. It carries the usage of shared rates by the front's clients since the previous ping.
type pingOf struct {
	Spent []broker.Spending `cbor:",omitempty"`
	Since catchup.Cursor    `cbor:",omitzero"` // of the previous link, until this one has had a lease
}

const ping rpc.Method[pingOf, pong] = "control.ping"

// Lease returns nil while the front may serve clients, and otherwise the reason why it may not. It reads
// the clock, so its answer is correct immediately after a suspended process resumes.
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
		p, err := ping.Call(ctx, u.conn, pingOf{Spent: f.broker.Spent(), Since: f.cursorFor(u)})
		if err != nil {
			return err
		}
		f.broker.Charge(p.Spent)
		if p.Granted {
			f.extend(u, p, sent+leaseTime)
		}
	}
}

// Unleased returns for how long the front has been without a lease, and why. It returns 0 and nil while it has one.
func (f *Front) Unleased() (time.Duration, error) {
	return max(-f.left(), 0), f.Lease()
}

// Served reports whether the front has ever had a lease.
func (f *Front) Served() bool { return f.until.Load() != 0 }

func (f *Front) extend(u *uplink, p pong, until time.Duration) {
	f.leasing.Lock()
	defer f.leasing.Unlock()
	f.expire()
	u.readIndex.Store(p.ReadIndex) // before the broker learns of any change
	now, lapsedAt := time.Since(f.epoch), time.Duration(f.until.Load())
	if len(p.Changes) > 0 {
		f.changedAt = now
	}
	// Clients that outlive a link may have been revoked before the next one came up. And a change
	// from before or during a pause must be applied before the pause ends.
	missed := !u.leased.Load() || p.Missed
	if !u.leased.Load() {
		f.doubtMissed(p)
	} else if p.Missed || !f.serving && f.changedAt > 0 && f.changedAt > lapsedAt-applyTime {
		missed = true
		f.broker.Doubt()
	}
	u.cursor.setTold(p.Cursor.Told)
	u.cursor.raiseNewest(p.Cursor.Newest)
	f.lastLeased = u
	f.until.Store(int64(until))
	u.leased.Store(true)
	resumes := !f.serving && until > now
	if resumes && lapsedAt > 0 {
		f.cfg.Log.Info("the broker learns of revocations again, and its clients go on", "paused", (now - lapsedAt).Round(time.Millisecond))
	}
	// Catching up costs work for every client. It is not needed after a pong that was merely
	// late, and it would further delay the next pong of an overloaded control.
	f.behind = f.behind || missed || f.abandoned
	if f.behind && until > now {
		f.behind = false
		signal(f.resume)
	}
	if missed || resumes {
		f.broker.Resume()
	}
	if until > now {
		f.serving, f.abandoned = true, false
	}
	f.update(func() { f.announce(p.Changes, p.Missed) })
}

// expire notes that the lease has run out, and ends all connections if that lasts. leasing is held.
func (f *Front) expire() {
	since, why := f.Unleased()
	level := slog.LevelWarn
	if f.broker.Redirecting() {
		level = slog.LevelDebug // it has no clients, and needs no lease
	}
	if why != nil && f.serving {
		f.serving = false
		f.cfg.Log.Log(context.Background(), level, "the broker cannot learn of revocations, and pauses its clients", "err", why)
		f.update(func() {})
	}
	if since > broker.MaxPause && f.Served() && !f.abandoned {
		f.abandoned = true
		f.cfg.Log.Log(context.Background(), level, "the broker still cannot learn of revocations, and disconnects its clients", "err", why)
		f.broker.DisconnectAll(why)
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
		if err := f.cfg.Resumed(ctx); err != nil && sleep.For(ctx, time.Second) {
			if f.Lease() == nil {
				f.cfg.Log.Warn("cannot recover wills and apply deletions; retrying", "err", err)
			}
			f.leasing.Lock()
			f.behind = true
			f.leasing.Unlock()
		}
	}
}

// announce passes changes to the listeners, or tells them that control has missed some. mu is held.
func (f *Front) announce(changes []auth.Change, missed bool) {
	for l, unfinished := range f.listeners {
		if missed || len(l)+len(changes) > cap(l) {
			delete(f.listeners, l)
			close(l)
			continue
		}
		unfinished.Add(int64(len(changes)))
		for _, c := range changes {
			l <- c
		}
	}
}

// Changes implements auth.Verifier.
func (f *Front) Changes(ctx context.Context) iter.Seq2[auth.Change, error] {
	l := make(chan auth.Change, maxChanges)
	unfinished := new(atomic.Int64)
	unfinished.Add(1) // until its loop starts, the listener may be renewing everyone
	f.update(func() { f.listeners[l] = unfinished })
	leave := func() { f.update(func() { delete(f.listeners, l) }) }
	stop := context.AfterFunc(ctx, leave)
	return func(yield func(auth.Change, error) bool) {
		defer stop()
		defer leave()
		unfinished.Add(-1)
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
				unfinished.Add(-1)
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
		seq = p.changes() // before the front renews everyone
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

func (p *peer) ping(ctx context.Context, from pingOf) (answer pong, _ error) {
	if len(from.Spent) > 0 {
		for _, other := range p.hub.linked() {
			if other != p {
				other.noteSpent(from.Spent)
			}
		}
	}
	select {
	case <-p.wake:
	case <-ctx.Done():
	case <-time.After(sleep.Aligned(pingHold)):
	}
	if !p.admitted.Load() {
		return answer, nil
	}
	missed := p.hub.backlog(ctx, from.Since)
	if leading := p.hub.cfg.Leading; leading != nil && !leading() {
		return answer, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	answer, p.next = p.next, pong{}
	answer.Backlog = missed
	answer.Cursor = catchup.Cursor{Told: p.told, Newest: p.hub.newest()}
	answer.ReadIndex = p.readIndexFor(answer)
	answer.Granted, p.granted = true, time.Now()
	answer.Spent, p.spent = slices.Collect(maps.Values(p.spent)), nil
	return answer, nil
}

// A sharedRate identifies the rate limit of an organisation, or of one of its types.
type sharedRate struct {
	org auth.OrgID
	typ string
}

// noteSpent collects what another front has spent, for this one's next pong.
func (p *peer) noteSpent(all []broker.Spending) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.spent == nil {
		p.spent = map[sharedRate]broker.Spending{}
	}
	for _, s := range all {
		rate := sharedRate{s.Org, s.Type}
		s.Sent.Messages += p.spent[rate].Sent.Messages
		s.Sent.Bytes += p.spent[rate].Sent.Bytes
		p.spent[rate] = s
	}
}
