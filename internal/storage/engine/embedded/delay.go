package embedded

import (
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A sync costs about the same for one message as for fifty. So an op that holds nobody up waits in the
// loop's queue for others, up to engine.PacedDelay. It stays in order with all ops: the first one that
// may not wait takes those before it along. Nothing is acknowledged any earlier than its commit.

// These keep the delayed messages well below Limits.Pending, and their commit short for whoever joins it.
const (
	maxDelayed     = 1024
	maxDelayedSize = 8 << 10
)

// mayDelay reports whether no client waits for the commit: the publisher is paced, and the message
// is queued, but only for parts of the server. Sessions without a queue get it before the commit.
func (p *publication) mayDelay(m *engine.Message) bool {
	if !m.Paced || m.QoS != 1 || p.size > maxDelayedSize || len(p.kept) == 0 || len(p.crowded) > 0 {
		return false
	}
	for i := range p.kept {
		if p.kept[i].s.id.Owner.Kind != auth.System {
			return false
		}
	}
	return true
}

// delay is follow for an op that holds nobody up.
func (l *loop) delay(o op) bool {
	l.mu.Lock()
	if l.closed || l.hasWork() || l.delayed == maxDelayed {
		l.mu.Unlock()
		return l.follow(o)
	}
	defer l.mu.Unlock()
	l.queue = append(l.queue, o)
	l.delayed++
	if l.delayed == 1 {
		l.delayTimer = time.AfterFunc(engine.PacedDelay, l.endDelay)
	}
	return true
}

// endDelay has the loop run the delayed ops.
func (l *loop) endDelay() {
	l.mu.Lock()
	l.delayed = 0
	l.mu.Unlock()
	l.rouse()
}

// hasWork reports whether the queue has an op that may not wait. The caller holds mu.
func (l *loop) hasWork() bool { return len(l.queue) > l.delayed }
