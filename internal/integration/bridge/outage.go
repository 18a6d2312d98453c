package bridge

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// DownAfter is how long a bridge must be down before its organisation is notified.
const DownAfter = time.Minute

// outageCheck is how often a bridge's state is checked. A connection counts once it has lasted that long,
// so that a bridge which is disconnected after each connect is down too.
const outageCheck = 5 * time.Second

// watchOutages notifies the organisation once of each outage, and of its end, until stopped is closed.
// A failed notification is retried at the next check.
func (r *run) watchOutages(ctx context.Context, stopped <-chan struct{}) {
	tick := time.NewTicker(outageCheck)
	defer tick.Stop()
	lastUp := time.Now()
	toldUp, toldDown := false, false // neither: an earlier run may have left an alert open
	for {
		select {
		case <-stopped:
			if r.retired.Load() && !toldUp {
				r.told(ctx, r.cfg.Up(ctx, r.b))
			}
			return
		case <-tick.C:
		}
		state := r.state.get()
		up := state.Status == Connected && time.Since(state.Since) >= outageCheck
		if up {
			lastUp = time.Now()
		}
		switch {
		case up && !toldUp:
			toldUp, toldDown = r.told(ctx, r.cfg.Up(ctx, r.b)), false
		case !toldDown && time.Since(lastUp) >= DownAfter:
			toldUp, toldDown = false, r.told(ctx, r.cfg.Down(ctx, r.b, r.outageSummary(lastUp, state)))
		}
	}
}

// told reports whether the organisation was notified, and logs err if not.
func (r *run) told(ctx context.Context, err error) bool {
	if err != nil && ctx.Err() == nil {
		r.cfg.Log.Warn("bridge: cannot update its alert", "org", string(r.b.Org), "bridge", r.b.Name, "err", err)
	}
	return err == nil
}

func (r *run) outageSummary(since time.Time, state State) string {
	summary := fmt.Sprintf("It has been down since %s.", since.UTC().Format("2006-01-02 15:04:05 UTC"))
	if state.cause != "" {
		summary += fmt.Sprintf(" Last error: %s.", safetext.Chars(state.cause, 160))
	}
	return fmt.Sprintf("%s See: keepmq bridge show %s --org %s", summary, r.b.Name, r.b.Org)
}
