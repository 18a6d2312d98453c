package bridge

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

const (
	// lossInterval is the time between two updates of a bridge's alerts about lost messages.
	lossInterval = 5 * time.Second
	// reportTimeout bounds one such update, which outlasts the server's shutdown.
	reportTimeout = 5 * time.Second
)

// reportLosses raises the alerts about lost messages until the run has stopped, and once more then.
// The counts are only in memory, so the alert is all that a restart leaves of them.
func (r *run) reportLosses(ctx context.Context) {
	tick := time.NewTicker(lossInterval)
	defer tick.Stop()
	for stopped := false; !stopped; {
		select {
		case <-r.done:
			stopped = true
		case <-tick.C:
		}
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
		r.reportDropped(limited)
		r.reportGap(limited)
		cancel()
	}
}

// reportDropped raises an alert if messages were discarded since the last one. After a failure, the next call tries again.
func (r *run) reportDropped(ctx context.Context) {
	select {
	case <-r.state.dropped:
	default:
		return
	}
	state := r.state.get()
	summary := fmt.Sprintf("Messages discarded so far: %d. The reason for the last one: %s.", state.Lost, safetext.Chars(state.Refusal, 160))
	if !r.told(ctx, r.cfg.Dropped(ctx, r.b, summary)) {
		r.state.dropped.Notify()
	}
}

// noteLostSession is called when the other broker has no session for the bridge. The incoming
// messages that waited in it are gone, and nobody knows how many there were.
func (r *run) noteLostSession(in plan) {
	queues := slices.ContainsFunc(in.routes, func(x route) bool { return x.qos > 0 })
	if r.firstSession || !queues {
		return
	}
	const layout = "2006-01-02 15:04:05 UTC"
	period := "before " + time.Now().UTC().Format(layout)
	if !r.lastLink.IsZero() {
		period = "from " + r.lastLink.UTC().Format(layout) + " to " + time.Now().UTC().Format(layout)
	}
	summary := "The other broker had no session for the bridge. Incoming messages of the outage " + period + " may be missing."
	r.gap.CompareAndSwap(nil, &summary)
}

// reportGap raises the alert of noteLostSession. After a failure, the next call tries again.
func (r *run) reportGap(ctx context.Context) {
	summary := r.gap.Swap(nil)
	if summary != nil && !r.told(ctx, r.cfg.Gap(ctx, r.b, *summary)) {
		r.gap.Store(summary)
	}
}
