package partition

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

const (
	// maxGateTime is how long after its beginning a subscription may hold up messages.
	maxGateTime = 50 * time.Millisecond
	// gateRest is a factor: after a message has waited, the gate stays open for gateRest times as long as that wait.
	gateRest = 19
)

// A subscribeGate keeps a message from overtaking a SUBSCRIBE that has reached this node before it. Without partitions,
// a subscription is one step of the engine. With them it may take four, so matching messages wait for those.
//
// MQTT promises nothing before SUBACK, so publishers come first: an organisation's gate serves one
// subscription at a time, and holds up messages for a twentieth of the time at most.
type subscribeGate struct {
	pending   atomic.Pointer[pendingSubscribe]
	openUntil atomic.Pointer[time.Time]
}

type pendingSubscribe struct {
	subs []engine.Subscription
	done <-chan struct{}
}

func (e *Engine) gateOf(org auth.OrgID) *subscribeGate {
	gate, _ := e.gates.LoadOrStore(org, new(subscribeGate))
	return gate.(*subscribeGate)
}

// closeFor makes matching messages wait until open is called.
func (g *subscribeGate) closeFor(ctx context.Context, subs []engine.Subscription) (open func()) {
	ctx, cancel := context.WithTimeout(ctx, maxGateTime)
	p := &pendingSubscribe{subs: slices.Clone(subs), done: ctx.Done()}
	g.pending.CompareAndSwap(nil, p)
	return func() {
		g.pending.CompareAndSwap(p, nil)
		cancel()
	}
}

// pass returns when a message may be published. mayWait is as in engine.Claim.
func (g *subscribeGate) pass(m *engine.Message, mayWait func()) {
	p := g.pending.Load()
	if p == nil {
		return
	}
	began := time.Now()
	if until := g.openUntil.Load(); until != nil && began.Before(*until) {
		return
	}
	if !slices.ContainsFunc(p.subs, func(sub engine.Subscription) bool { return sub.Filter.Match(m.Topic) }) {
		return
	}
	if mayWait != nil {
		mayWait()
	}
	<-p.done
	g.pending.CompareAndSwap(p, nil)
	g.openUntil.Store(new(time.Now().Add(gateRest * time.Since(began))))
}
