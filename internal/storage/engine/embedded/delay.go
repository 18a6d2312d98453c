package embedded

import (
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A sync costs about the same for one message as for fifty. So a batch is committed only when it has a change that
// somebody waits for, or engine.PacedDelay after its first change. All changes stay in order: the first one that may
// not wait is committed together with those before it. Nothing is acknowledged any earlier than its commit.
//
// A delayed op waits in one of two places. In the loop's queue it has not even woken the loop. Once it has run,
// its changes wait in the batch being built. It runs early if its effect in memory is needed at once.

const (
	maxDelayedOps = 1024 // in the loop's queue
	// delayedShare is a divisor: at most 1/delayedShare of Limits.Pending may be delayed. So the delay makes no publisher
	// wait for room, and the commit stays short for other changes that join it.
	delayedShare = 8
)

// A delayable op can report, once it has run, that nobody is waiting for its commit.
type delayable interface {
	op
	isDelayed() bool
}

// mayDelay reports whether no client is known to wait for the commit. The loop decides about the sessions that queue the message.
func (p *publication) mayDelay(m *engine.Message) bool {
	if m.QoS > 0 && !m.Paced || len(p.crowded) > 0 {
		return false
	}
	// The sessions that are left in these lists get the message after the commit.
	return !hasConnectedClient(p.live) && !hasConnectedClient(p.more)
}

func (p *publication) isDelayed() bool { return p.delayed }

func hasConnectedClient(targets []target) bool {
	return slices.ContainsFunc(targets, func(t target) bool { return t.s.isConnectedClient() })
}

func (s *session) isConnectedClient() bool {
	return s.id.Owner.Kind != auth.System && s.holder.Load() != nil
}

// delay is follow for an op that need not even run before the next commit.
func (l *loop) delay(o delayable) bool {
	l.mu.Lock()
	l.overdue = l.overdue || l.pool.bytes > l.e.limits.Pending/delayedShare
	if l.closed || l.hasWork() || l.delayed == maxDelayedOps {
		l.mu.Unlock()
		return l.follow(o)
	}
	defer l.mu.Unlock()
	l.queue = append(l.queue, o)
	l.delayed++
	l.startDelay()
	return true
}

// hasWork reports whether the queue has an op that may not wait, or the delay is over. The caller holds mu.
func (l *loop) hasWork() bool { return len(l.queue) > l.delayed || l.overdue }

// runDelayed makes the ops in the queue run now. If the loop is asleep, the caller runs them in its place.
// The caller must hold no lock that a Sink takes.
func (l *loop) runDelayed() {
	hasTurn := l.turn.TryLock()
	if hasTurn {
		defer l.turn.Unlock()
	}
	l.mu.Lock()
	loopMustRun := !hasTurn || l.hasWork()
	l.delayed = 0
	if loopMustRun {
		l.urgent = true
		l.mu.Unlock()
		l.rouse()
		return
	}
	ops := l.queue
	l.queue = l.spare[:0]
	l.mu.Unlock()
	l.runAll(ops)
	if l.isDue() {
		l.rouse()
	}
}

// run does an op, and notes whether its changes may wait.
func (l *loop) run(o op) {
	b := l.building
	before := b.changes()
	d, ok := o.(delayable)
	if !ok {
		l.writeEarlyEntries() // only delayable ops know of entries that are not in the batch
		b.delayed += b.changes() - before
		o.run(l)
		return
	}
	o.run(l)
	if !d.isDelayed() || b.changes() == before {
		return
	}
	if b.delayed == 0 {
		l.mu.Lock()
		l.startDelay()
		l.mu.Unlock()
	}
	b.delayed += b.changes() - before
}

// changes returns a number that grows with everything that is added to the batch.
func (b *batch) changes() int {
	n := len(b.finishers) + b.touches
	if b.writes != nil {
		n += int(b.writes.Count())
	}
	return n
}

// isDue reports whether the batch being built is to be committed as soon as the writer is free.
func (l *loop) isDue() bool {
	b := l.building
	return !b.empty() && (b.delayed == 0 || b.changes() != b.delayed || b.overdue || l.stopping)
}

// startDelay starts the timer, unless it runs for an earlier change. The caller holds mu.
func (l *loop) startDelay() {
	if l.delayTimer == nil {
		l.delayTimer = time.AfterFunc(engine.PacedDelay, l.endDelay)
	}
}

// endDelay makes the loop run and commit everything that is delayed.
func (l *loop) endDelay() {
	l.mu.Lock()
	l.overdue, l.delayTimer = true, nil
	l.mu.Unlock()
	l.rouse()
}

// cancelDelay is called when a batch goes to the writer. It stops the timer, unless ops in the queue still need it.
func (l *loop) cancelDelay() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.delayTimer != nil && l.delayed == 0 && l.delayTimer.Stop() {
		l.delayTimer = nil
	}
}
