package broker

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Wills is the part of a Broker that publishes the wills of sessions in a local engine. If several
// brokers share that engine, it is told of the sessions of all of them.
type Wills struct{ b *Broker }

// Wills returns the broker's Wills.
func (b *Broker) Wills() Wills { return Wills{b} }

// Claim is e.Claim for a new connection. The will that an earlier connection left is not published if the
// session is resumed in time. It is published at once if this claim ends the session [MQTT-3.1.3-9].
// Within its grace period, the will is dropped in both cases.
func (w Wills) Claim(ctx context.Context, e engine.Router, k engine.Claim) (engine.Claimed, error) {
	b := w.b
	if k.Bounds != nil && k.Will != nil && min(k.Will.Delay, k.Expiry) > 0 {
		if err := b.mayLeave(k.Will, k.Bounds.WillBytes); err != nil {
			return engine.Claimed{}, err
		}
	}
	if b.cfg.Shared {
		defer b.change(k.ID)()
	}
	old := b.withdrawWill(k.ID)
	if old != nil && old.precedes(k) {
		old.settled = b.publishWillOnce(ctx, old.will) // the claim drops it
	}
	claimed, err := e.Claim(ctx, k)
	switch {
	case old == nil:
	case err != nil:
		b.schedule(old)
	case old.settled:
		claimed.ReplacedWill = false
	case b.cfg.Shared:
		claimed.Session = &replacing{Session: claimed.Session, engine: e, claim: k, earlier: old}
	}
	return claimed, err
}

// precedes reports whether a will that was withdrawn must be published before a claim of its session.
func (d *delayedWill) precedes(k engine.Claim) bool {
	now := time.Now()
	return !d.settled && !now.Before(d.forgiven) && (k.Clean || !now.Before(d.due))
}

// Close is s.Close. It then schedules the will, which may be nil, if c keeps it.
func (w Wills) Close(ctx context.Context, s engine.Session, will *engine.Will, c engine.Close) error {
	if home, ok := s.(*replacing); ok && c.Refused {
		return w.closeRefused(ctx, home, c)
	}
	if will == nil || !c.KeepWill {
		return s.Close(ctx, c)
	}
	defer w.b.change(will.Session)()
	left := *will
	left.Delay = min(left.Delay, c.Expiry) // the will is due when the session ends, at the latest [MQTT-3.1.3-9]
	if !c.Cut {
		left.Closed = w.b.cfg.Now()
	}
	if err := s.Close(ctx, c); err != nil {
		return err
	}
	w.b.scheduleWill(&left)
	return nil
}

// Ended publishes the will of a session that the engine has ended while it was held.
func (w Wills) Ended(will *engine.Will) {
	due := *will
	due.Delay, due.Closed = 0, w.b.cfg.Now()
	w.b.scheduleWill(&due)
}

// Waiting returns the bytes of the wills that wait in a partition.
func (w Wills) Waiting(org auth.OrgID, partition int) int64 {
	w.b.mu.Lock()
	defer w.b.mu.Unlock()
	return w.b.tenant(org).willBytes[partition]
}

// Pausing must be called when the pause of a partition in e has begun or ended. Wills move during the pause.
func (w Wills) Pausing(e engine.Router, id engine.PartitionID, paused bool) {
	w.b.Release(func(other engine.PartitionID) bool { return other == id })
	if !paused && (w.b.cfg.Shared || !isFurtherPartition(id)) {
		_ = w.b.adoptWills(w.b.life, e) // it retries by itself
	}
}

// isFurtherPartition reports whether id names a partition other than 0. The pause of partition 0 ends last.
func isFurtherPartition(id engine.PartitionID) bool {
	_, partition := id.Split()
	return partition != 0
}

// change stops recoveries from scheduling a session's will until done is called.
func (b *Broker) change(id engine.SessionID) (done func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.changing[id]++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.touch(id)
		b.changing[id]--
		if b.changing[id] == 0 {
			delete(b.changing, id)
		}
	}
}
