// Package placement decides which nodes hold the replicas of each group.
//
// It only computes. The leader of the control group describes the cluster, calls Plan.Advance,
// and commits the result. A move names its source and its target together, and the source is
// removed only once the target is a voter.
package placement

import (
	"fmt"
	"slices"
)

// A State says how far a replica is on its way out. The values are stored.
type State string

// The states of a replica, in order.
const (
	Staying  State = ""
	Retiring State = "retiring" // it votes until its successor does
	Removing State = "removing" // the group's leader drops it, and then its node deletes it
)

// An Origin says where a replica gets its first state. The values are stored.
type Origin string

// The origins of a replica. Once its node has made it, the origin is reset to Copied.
const (
	Copied    Origin = ""          // from the group's leader
	Founded   Origin = "founded"   // it is one of the first voters of an empty group
	Recovered Origin = "recovered" // it is the node's former replica, which goes on alone
)

// A Replica assigns a group to a node.
type Replica struct {
	Node uint64 `json:"node"`
	// Since is the version of the plan that added it. It tells successive replicas on one node apart.
	Since uint64 `json:"since,omitempty"`
	// Term is the group's Raft term at that time. The replica ignores leaders of earlier ones.
	Term    uint64 `json:"term,omitempty"`
	State   State  `json:"state,omitempty"`
	Origin  Origin `json:"origin,omitempty"`
	Damaged bool   `json:"damaged,omitempty"`
}

// A Node is a storing node.
type Node struct {
	ID      uint64
	Zone    string // "": it shares no zone with another node
	Up      bool
	Away    bool  // it has been down for so long that others take its replicas
	Leaving bool  // the operator has removed it
	Room    int64 // the bytes that it can take
}

// A Group has the replicas of a group, and what is known of them.
type Group struct {
	Replicas []Replica
	Want     int     // the number of replicas
	Kind     string  // the groups of each kind are spread evenly too
	Load     float64 // at least 1
	Bytes    int64
	Pinned   uint64 // a node whose replica does not move for the sake of balance
	// Standby says that the replicas do not vote. Voters then lists those that have their copy.
	Standby bool

	// Led says that the group has a leader. Without one, nothing changes and the fields below are empty.
	Led     bool
	Term    uint64
	Voters  []uint64 // according to the leader
	Healthy []uint64 // the voters that are up and apply changes
	Dropped []uint64 // the nodes that no replica counts as members any longer
}

// A Plan is the cluster at one moment.
type Plan struct {
	Version uint64 // for Replica.Since
	Nodes   []Node
	Groups  []Group
	// Decisions describes what Advance has begun, for the audit log.
	Decisions []string
}

// Advance changes the Replicas of the Groups by all steps that are safe now.
func (p *Plan) Advance() {
	for n := range p.Groups {
		g := &p.Groups[n]
		if !g.Led {
			continue
		}
		g.Replicas = slices.DeleteFunc(g.Replicas, func(r Replica) bool { return r.State == Removing && slices.Contains(g.Dropped, r.Node) })
		p.retireUnfit(n)
		// A damaged replica may still lead, and would then be the source of a copy.
		if !slices.ContainsFunc(g.Replicas, func(r Replica) bool { return r.Damaged && r.State == Removing }) {
			p.Fill(n)
			p.replaceAway(n)
		}
		p.retireSurplus(n)
		p.removeRetired(g)
	}
	p.rebalance()
}

// Fill adds replicas to group n until it has enough, or no node can take one.
func (p *Plan) Fill(n int) {
	g := &p.Groups[n]
	for len(g.staying()) < g.Want {
		to := p.bestTarget(g, 0)
		if to == 0 {
			return
		}
		p.add(g, to)
		p.decide("group %d to node %d", n, to)
	}
}

// retireUnfit retires the replicas that are damaged, or on a node that leaves.
func (p *Plan) retireUnfit(n int) {
	g := &p.Groups[n]
	for i, r := range g.Replicas {
		switch {
		case r.Damaged && g.canSpare(r.Node):
			g.Replicas[i].State = Removing
		case r.State == Staying && p.node(r.Node).Leaving:
			g.Replicas[i].State = Retiring
		}
	}
}

// replaceAway moves the replicas of nodes that stay away. Without a spare node they remain, since their node may come back.
func (p *Plan) replaceAway(n int) {
	g := &p.Groups[n]
	for _, from := range g.staying() {
		if !p.node(from).Away {
			continue
		}
		if to := p.bestTarget(g, from); to != 0 {
			p.move(n, from, to)
		}
	}
}

func (p *Plan) retireSurplus(n int) {
	g := &p.Groups[n]
	for len(g.staying()) > g.Want {
		from := p.worstHolder(g)
		g.on(from).State = Retiring
		p.decide("group %d off node %d", n, from)
	}
}

// removeRetired starts to remove the retiring replicas that the group no longer needs.
func (p *Plan) removeRetired(g *Group) {
	staying := g.staying()
	complete := len(staying) >= g.Want
	copying := false
	for _, id := range staying {
		healthy := slices.Contains(g.Healthy, id)
		complete = complete && healthy
		copying = copying || p.node(id).Up && !healthy
	}
	for i, r := range g.Replicas {
		if r.State != Retiring || !g.canSpare(r.Node) {
			continue
		}
		node := p.node(r.Node)
		// A removed node waits for the copies under way, but not for nodes that are down.
		removed := node.Leaving && (!node.Up || !copying && len(staying) >= g.Want)
		if complete || removed || !slices.Contains(g.Voters, r.Node) {
			g.Replicas[i].State = Removing
		}
	}
}

func (p *Plan) move(n int, from, to uint64) {
	g := &p.Groups[n]
	g.on(from).State = Retiring
	p.add(g, to)
	p.decide("group %d from node %d to node %d", n, from, to)
}

// add gives a node a replica, or lets it keep one that was about to be removed.
func (p *Plan) add(g *Group, to uint64) {
	if retiring := g.on(to); retiring != nil {
		retiring.State = Staying
		return
	}
	g.Replicas = append(g.Replicas, Replica{Node: to, Since: p.Version, Term: g.Term})
}

func (p *Plan) decide(format string, a ...any) {
	p.Decisions = append(p.Decisions, fmt.Sprintf(format, a...))
}

func (p *Plan) node(id uint64) Node {
	for _, n := range p.Nodes {
		if n.ID == id {
			return n
		}
	}
	return Node{ID: id, Leaving: true}
}

func (g *Group) on(node uint64) *Replica { return On(g.Replicas, node) }

// On returns the replica on a node, or nil.
func On(replicas []Replica, node uint64) *Replica {
	for i := range replicas {
		if replicas[i].Node == node {
			return &replicas[i]
		}
	}
	return nil
}

// Members returns the nodes that a group's leader should have as its members.
func Members(replicas []Replica) (nodes []uint64) {
	for _, r := range replicas {
		if r.State != Removing {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

func (g *Group) staying() (nodes []uint64) {
	for _, r := range g.Replicas {
		if r.State == Staying {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// canSpare reports whether a majority of the voters is healthy without a node.
func (g *Group) canSpare(node uint64) bool {
	voters, healthy := 0, 0
	for _, r := range g.Replicas {
		if r.Node == node || r.State == Removing || !slices.Contains(g.Voters, r.Node) {
			continue
		}
		voters++
		if slices.Contains(g.Healthy, r.Node) && !r.Damaged {
			healthy++
		}
	}
	return g.Standby || healthy > voters/2
}

// settled reports whether all replicas are healthy voters that stay.
func (g *Group) settled() bool {
	return g.Led && !slices.ContainsFunc(g.Replicas, func(r Replica) bool {
		return r.State != Staying || r.Damaged || !slices.Contains(g.Healthy, r.Node)
	})
}
