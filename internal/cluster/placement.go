package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

const (
	tendEvery = 100 * time.Millisecond
	// settle is how long a group must be without clients, in a healthy cluster, before it moves home.
	settle = 10 * time.Second
)

// tend keeps the groups that this node leads in line with the roster, and hands over
// those that belong elsewhere. A move disconnects a group's clients, so a fit node
// keeps a group in use until the operator asks for Balance.
func (c *Cluster) tend(ctx context.Context) {
	idle := make([]time.Duration, len(c.groups))
	for linked := time.Now(); sleep.For(ctx, tendEvery); {
		if !c.missesControl() {
			linked = time.Now()
		}
		c.cutOff.Store(time.Since(linked) > 3*reportEvery) // by then, the others have noticed a dead leader too
		c.followRoster()
		c.setClock()
		want, now := c.roster.get().staying(), c.Status()
		for n, g := range c.groups {
			g.Reconcile(want)
			idle[n] += tendEvery
			if n == Control || len(now.Problems) > 0 || now.Groups[n].Clients > 0 || now.Groups[n].Leader != c.id {
				idle[n] = 0
			}
			if to := relief(now, n); to != 0 {
				c.handOver(n, to)
			} else if idle[n] > settle {
				c.handOver(n, home(now, n))
			}
		}
	}
}

// missesControl reports whether another node reaches the leader of the control group
// while this one does not. Raft would let this node keep its groups, but without
// control it must refuse all their clients.
func (c *Cluster) missesControl() bool {
	return slices.ContainsFunc(c.sightings(c.roster.get()), func(s *sighting) bool {
		if s.err != nil {
			return false
		}
		leader := s.Groups[Control].Leader
		return slices.Contains(s.Reaches, leader) && c.reachable([]uint64{leader}) == 0
	})
}

// handOver gives a group to a node, if this node leads it and that one keeps up.
func (c *Cluster) handOver(n int, to uint64) {
	if s, _ := c.groups[n].Status(); slices.Contains(s.Current, to) {
		c.groups[n].HandOver(to)
	}
}

// home returns the node that should lead a group, or 0 if none is fit.
func home(s health.Cluster, group int) uint64 {
	fit := slices.DeleteFunc(slices.Clone(s.Nodes), func(n health.Node) bool {
		return !n.Fit() || s.Groups[group].On(n.ID).Error != ""
	})
	if len(fit) == 0 {
		return 0
	}
	return fit[group%len(fit)].ID
}

// relief returns the node that should take a group from this one, or 0 if this one may lead.
func relief(s health.Cluster, group int) uint64 {
	if slices.ContainsFunc(s.Nodes, func(n health.Node) bool { return n.Self && n.Fit() }) {
		return 0
	}
	return home(s, group)
}
