package cluster

import (
	"context"
	"iter"
	"slices"

	"github.com/keepmq/keepmq/internal/cluster/placement"
)

// A view is a roster with the latest observation of each storing node.
type view struct {
	*roster
	seen map[uint64]*nodeObservation
}

func (c *Cluster) view(r *roster) view {
	v := view{r, make(map[uint64]*nodeObservation, len(r.Members))}
	for _, m := range r.Members {
		v.seen[m.ID] = c.nodeObservation(m.ID)
	}
	return v
}

// reports yields the reports of the reachable replicas of group n. A node that has not made
// its replica yet, or still runs an earlier one, is left out.
func (v view) reports(n int) iter.Seq2[placement.Replica, groupReport] {
	return func(yield func(placement.Replica, groupReport) bool) {
		for _, assigned := range v.replicas(n) {
			s := v.seen[assigned.Node]
			if s == nil || s.err != nil {
				continue
			}
			if g := s.group(n); !g.Absent && g.Since == assigned.Since && !yield(assigned, g) {
				return
			}
		}
	}
}

// leader returns the node that serves group n, and its report. If none does, it returns 0 and a report of the latest term.
func (v view) leader(n int) (node uint64, latest groupReport) {
	for assigned, g := range v.reports(n) {
		if g.Empty || assigned.State == placement.Removing && !g.Serving {
			continue
		}
		if g.Term > latest.Term {
			node, latest = 0, g
		}
		if g.Term == latest.Term && g.Serving {
			node, latest = assigned.Node, g
		}
	}
	return node, latest
}

// allLed reports whether every group is served.
func (v view) allLed() bool {
	for n := range v.allGroups() {
		if leader, _ := v.leader(n); leader == 0 {
			return false
		}
	}
	return true
}

// primaryObservations returns the latest observations of the primary region's nodes, in order.
func (v view) primaryObservations() (all []*nodeObservation) {
	for _, m := range v.membersIn(v.primary()) {
		all = append(all, v.seen[m.ID])
	}
	return all
}

// anybodyReaches reports whether this node, or one that it hears from, is in contact with a storing node.
func (v view) anybodyReaches(id uint64) bool {
	for _, s := range v.seen {
		if slices.Contains(s.Reaches, id) {
			return true
		}
	}
	return false
}

// outdated reports whether another node has a newer roster.
func (v view) outdated() bool {
	for _, s := range v.seen {
		if s.RosterVersion > v.Version {
			return true
		}
	}
	return false
}

// A reportedLeader is the leader of a group according to the reports of other nodes.
type reportedLeader struct {
	node, term uint64
	voters     []uint64
	view       context.Context // ends when node or term change
	end        context.CancelFunc
}

// noteLeaders updates the reported leader of each group after a new observation.
func (c *Cluster) noteLeaders() {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := view{c.roster.get(), make(map[uint64]*nodeObservation, len(c.peers))}
	for id, p := range c.peers {
		v.seen[id] = p.seen.Load()
	}
	for n := range v.allGroups() {
		known := &c.reported[n]
		node, latest := v.leader(n)
		known.voters = latest.Voters
		if node != known.node || latest.Term != known.term {
			known.end()
			known.node, known.term = node, latest.Term
			known.view, known.end = context.WithCancel(c.life)
		}
	}
}

func (c *Cluster) reportedLeader(n int) reportedLeader {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reported[n]
}

// votingReplica returns this node's replica of group n if it hears from the leader first hand, or else nil.
func (c *Cluster) votingReplica(n int) *localReplica {
	local, assigned := c.replicas[n].Load(), c.roster.get().replicaOn(n, c.id)
	if local == nil || assigned == nil {
		return nil
	}
	s, _ := local.Status()
	if s.Leader == c.id || assigned.State != placement.Removing && slices.Contains(s.Voters, c.id) {
		return local
	}
	return nil
}

// findLeader returns the leader of group n or 0, and a context that ends when that may have changed.
func (c *Cluster) findLeader(n int) (uint64, context.Context) {
	if local := c.votingReplica(n); local != nil {
		s, view := local.Status()
		return s.Leader, view
	}
	known := c.reportedLeader(n)
	return known.node, known.view
}
