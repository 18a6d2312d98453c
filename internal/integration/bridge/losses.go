package bridge

import (
	"context"
	"fmt"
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
