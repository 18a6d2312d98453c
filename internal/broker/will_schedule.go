package broker

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A delayedWill is a will that waits for its time or for another attempt. It stays in
// Broker.wills until the engine has forgotten it. Guarded by b.mu.
type delayedWill struct {
	will     *engine.Will
	timer    *time.Timer
	due      time.Time // when its delay is over
	forgiven time.Time // until then, it is dropped if its client connects again in any way
	settled  bool      // it is published or void, and only has to be dropped
	failures int
	attempt  chan struct{} // closed when the running attempt ends; nil if there is none
}

// scheduleWill schedules a will to be published when its delay is over. If the connection was
// cut by a crash or a stop, w.Delay is the remaining delay, and the grace period begins now.
func (b *Broker) scheduleWill(w *engine.Will) { b.schedule(&delayedWill{will: w}) }

func (b *Broker) schedule(d *delayedWill) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.scheduleLocked(d)
}

func (b *Broker) scheduleLocked(d *delayedWill) {
	if b.draining {
		return // the engine has it, for the next start
	}
	w, delay := d.will, d.will.Delay
	if w.Closed.IsZero() {
		delay = max(delay, b.cfg.WillGrace)
		d.forgiven = time.Now().Add(b.cfg.WillGrace)
	} else {
		delay -= max(b.cfg.Now().Sub(w.Closed), 0) // another node's clock may be ahead
	}
	if d.settled {
		delay = 0
	}
	d.due = time.Now().Add(delay)
	b.removeWill(w.Session)
	b.wills[w.Session] = d
	b.tenant(w.Session.Owner.Org).willBytes[w.Session.Partition] += willSize(w)
	d.timer = time.AfterFunc(max(delay, 0), func() { b.spawn(func() { b.willDue(d) }) })
}

// SessionEnded must be called when a session without a connection has ended before
// its expiry, which makes its will due. It returns at once.
func (b *Broker) SessionEnded(id engine.SessionID) {
	b.mu.Lock()
	d := b.wills[id]
	b.mu.Unlock()
	if d != nil {
		b.spawn(func() { b.willDue(d) })
	}
}

// willDue publishes a will and removes it from the engine, unless its session was resumed.
// A step that fails is retried for as long as the organisation is on this broker.
func (b *Broker) willDue(d *delayedWill) {
	id := d.will.Session
	b.mu.Lock()
	if b.wills[id] != d || d.attempt != nil {
		b.mu.Unlock()
		return
	}
	d.attempt = make(chan struct{})
	settled := d.settled
	b.mu.Unlock()

	ctx, cancel := context.WithTimeout(b.life, willTimeout)
	defer cancel()
	settled = settled || b.publishWillOnce(ctx, d.will)
	done := !b.stores(id.PartitionID()) || settled && b.dropWill(ctx, id)

	b.mu.Lock()
	defer b.mu.Unlock()
	close(d.attempt)
	d.attempt, d.settled = nil, settled
	switch {
	case b.wills[id] != d:
	case done:
		b.removeWill(id)
	default:
		d.failures++
		d.timer.Reset(backOff(d.failures))
	}
}

// withdrawWill takes back the scheduled will of a session, or returns nil. It waits for a
// running attempt, so that a will never follows the messages of the next connection.
func (b *Broker) withdrawWill(id engine.SessionID) *delayedWill {
	b.mu.Lock()
	defer b.mu.Unlock()
	for d := b.wills[id]; d != nil; d = b.wills[id] {
		attempt := d.attempt
		if attempt == nil {
			b.removeWill(id)
			return d
		}
		b.mu.Unlock()
		<-attempt
		b.mu.Lock()
	}
	return nil
}

// removeWill removes a will from the scheduled wills. b.mu is held.
func (b *Broker) removeWill(id engine.SessionID) {
	d := b.wills[id]
	if d == nil {
		return
	}
	d.timer.Stop()
	b.touch(id)
	delete(b.wills, id)
	b.tenant(id.Owner.Org).willBytes[id.Partition] -= willSize(d.will)
}
