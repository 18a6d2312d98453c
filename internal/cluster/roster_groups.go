package cluster

import (
	"time"

	"github.com/keepmq/keepmq/internal/cluster/placement"
)

// A Kind says what a group holds.
type Kind string

// The kinds of groups, in the order of their numbers. There are as many for history as for messages.
const (
	KindControl  Kind = "control"
	KindMessages Kind = "messages"
	KindHistory  Kind = "history"
)

// A placedGroup is a group's entry in the roster.
type placedGroup struct {
	Replicas []placement.Replica `json:"replicas"`
	// Founders are the first voters of a group that an upgrade has added.
	Founders []uint64 `json:"founders,omitempty"`
	// NextCheck is when the checksums of its replicas are compared again.
	NextCheck time.Time `json:"next_check,omitzero"`
	Verified  time.Time `json:"verified,omitzero"`  // as in health.Group
	Disputed  bool      `json:"disputed,omitempty"` // as in health.Group
}

// placed reports whether the roster assigns groups to nodes. Until then, all nodes have all groups.
func (r *roster) placed() bool { return len(r.Placement) > 0 }

// mostGroups returns the number of groups of all kinds, once those of history exist.
func (r *roster) mostGroups() int { return 1 + 2*r.Groups }

// allGroups returns the number of groups of all kinds that exist.
func (r *roster) allGroups() int { return max(len(r.Placement), 1+r.Groups) }

// kind returns what group n holds, and its number among the groups of that kind, from 0.
func (r *roster) kind(n int) (kind Kind, partition int) {
	switch {
	case n == Control:
		return KindControl, 0
	case n <= r.Groups:
		return KindMessages, n - 1
	}
	return KindHistory, n - 1 - r.Groups
}

// replicas returns where group n is.
func (r *roster) replicas(n int) (all []placement.Replica) {
	if r.placed() {
		return r.Placement[n].Replicas
	}
	if n > r.Groups {
		return nil
	}
	for _, m := range r.Members {
		replica := placement.Replica{Node: m.ID}
		if m.Leaving {
			replica.State = placement.Removing
		}
		all = append(all, replica)
	}
	return all
}

// replicaOn returns a node's replica of group n, or nil.
func (r *roster) replicaOn(n int, node uint64) *placement.Replica {
	return placement.On(r.replicas(n), node)
}

// groupsOn returns the groups that a node has replicas of.
func (r *roster) groupsOn(node uint64) []int {
	groups := []int{}
	for n := range r.allGroups() {
		if r.replicaOn(n, node) != nil {
			groups = append(groups, n)
		}
	}
	return groups
}

// wantedReplicas returns how many replicas group n should have in a region. Control has five where
// there are five nodes, because all other groups depend on it.
func (r *roster) wantedReplicas(n int, region string) int {
	nodes := len(r.stayingIn(region))
	if nodes == 0 && region != r.primary() {
		return 0
	}
	if n == Control && nodes >= MaxReplicas {
		return MaxReplicas
	}
	return max(min(r.Settings.Replicas, nodes), 1)
}

// HistoryGroups returns the number of history groups. It is 0 until all nodes run a release that has them.
func (c *Cluster) HistoryGroups() int {
	r := c.roster.get()
	return r.allGroups() - 1 - r.Groups
}

// HistoryGroup returns the group that holds a partition of the history, counted from 0.
func (c *Cluster) HistoryGroup(partition int) int { return 1 + c.Groups() + partition }
