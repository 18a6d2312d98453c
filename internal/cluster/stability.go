package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	// stableAfter is how long a cluster must be healthy, with the same roster, to count as stable.
	stableAfter = 5 * time.Second
	// stableUpkeep is the period of upkeep in a stable cluster, where it has nothing to find.
	stableUpkeep = time.Second
)

// stability says whether the cluster is stable, so that its upkeep may run less often. Elections and leases do not depend on it.
type stability struct {
	stableRoster atomic.Pointer[roster] // nil: it is not stable

	// Used by the loop that maintains this node's groups.
	roster *roster
	since  time.Time
}

// noteStability records the result of one round of group maintenance.
func (c *Cluster) noteStability(v view, healthy bool) {
	s := &c.stability
	if !healthy || v.roster != s.roster {
		s.roster, s.since = v.roster, time.Now()
	}
	if time.Since(s.since) < stableAfter {
		s.stableRoster.Store(nil)
		return
	}
	s.stableRoster.Store(s.roster)
}

func (c *Cluster) isStable() bool {
	return c.stability.stableRoster.Load() == c.roster.get() && !c.stopping.Load()
}

// maintainPeriod returns the time between two rounds of group maintenance. A stable cluster learns of changes only from its reports.
func (c *Cluster) maintainPeriod() time.Duration {
	if c.isStable() {
		return reportEvery
	}
	return maintainEvery
}

// awaitUpkeep waits for period, or longer while the cluster is stable. It reports false if ctx has ended.
func (c *Cluster) awaitUpkeep(ctx context.Context, period time.Duration) bool {
	changed := c.roster.changed.wait()
	if !c.isStable() {
		return sleep.For(ctx, sleep.Aligned(period))
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-time.After(sleep.Aligned(max(period, stableUpkeep))):
	}
	return ctx.Err() == nil
}
