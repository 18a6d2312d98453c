package placement

import (
	"cmp"
	"slices"
)

const (
	// sameKind is the factor for the load of a node's groups that are of the same kind as the group to be placed.
	sameKind = 5
	// margin is the minimum gain of a move, as a share of the group's load, so that noise does not move groups back and forth.
	margin = 0.5
	// maxIncoming is how many copies one node receives at a time for the sake of balance.
	maxIncoming = 2
)

// A cost measures how badly a node suits a replica. It counts pairs of replicas, and the same rule chooses
// sources and targets. So every move lowers one sum over the whole cluster, and rebalancing terminates.
type cost struct {
	neighbours int     // the group's other replicas in the node's zone
	load       float64 // of the node's other groups
}

func (c cost) compare(d cost) int {
	return cmp.Or(cmp.Compare(c.neighbours, d.neighbours), cmp.Compare(c.load, d.load))
}

// cost returns the cost of a replica of g on a node. It ignores g's replica on the node with the ID without.
func (p *Plan) cost(g *Group, node Node, without uint64) (c cost) {
	for _, r := range g.Replicas {
		if r.State == Staying && r.Node != without && node.Zone != "" && p.node(r.Node).Zone == node.Zone {
			c.neighbours++
		}
	}
	for i := range p.Groups {
		other := &p.Groups[i]
		switch r := other.on(node.ID); {
		case other == g || r == nil || r.State != Staying:
		case other.Kind == g.Kind:
			c.load += sameKind * other.Load
		default:
			c.load += other.Load
		}
	}
	return c
}

// bestTarget returns the node that should get a replica of g in place of the one on from, or 0 if none can.
func (p *Plan) bestTarget(g *Group, from uint64) (best uint64) {
	var least cost
	for _, node := range p.Nodes {
		if !node.Up || node.Leaving {
			continue
		}
		if r := g.on(node.ID); r != nil {
			if r.State == Retiring {
				return node.ID // it needs no copy
			}
			continue
		}
		if _, bytes := p.incoming(node.ID); node.Room < bytes+g.Bytes {
			continue
		}
		if c := p.cost(g, node, from); best == 0 || c.compare(least) < 0 {
			best, least = node.ID, c
		}
	}
	return best
}

// worstHolder returns the node whose replica of g is the best one to remove.
func (p *Plan) worstHolder(g *Group) uint64 {
	holders := slices.DeleteFunc(g.staying(), func(id uint64) bool { return id == g.Pinned })
	for _, id := range holders {
		if !slices.Contains(g.Healthy, id) {
			return id
		}
	}
	return slices.MaxFunc(holders, func(a, b uint64) int { return p.cost(g, p.node(a), a).compare(p.cost(g, p.node(b), b)) })
}

// incoming returns the number and the size of the copies that a node is receiving.
func (p *Plan) incoming(node uint64) (copies int, bytes int64) {
	for _, g := range p.Groups {
		if r := g.on(node); g.Led && r != nil && r.State == Staying && !slices.Contains(g.Voters, node) {
			copies++
			bytes += g.Bytes
		}
	}
	return copies, bytes
}

// rebalance begins the moves that spread groups over more zones, or their load more evenly.
// It waits while a node is down that may be back soon.
func (p *Plan) rebalance() {
	if slices.ContainsFunc(p.Nodes, func(n Node) bool { return !n.Up && !n.Away }) {
		return
	}
	for n := range p.Groups {
		if g := &p.Groups[n]; g.settled() {
			if from, to := p.bestMove(g); to != 0 {
				p.move(n, from, to)
			}
		}
	}
}

// bestMove returns the move of g that gains most, or zeros if none is worth it now.
func (p *Plan) bestMove(g *Group) (from, to uint64) {
	most := cost{load: margin * g.Load}
	for _, source := range g.staying() {
		target := p.bestTarget(g, source)
		if source == g.Pinned || target == 0 {
			continue
		}
		before, after := p.cost(g, p.node(source), source), p.cost(g, p.node(target), source)
		gain := cost{before.neighbours - after.neighbours, before.load - after.load}
		if gain.compare(most) > 0 {
			from, to, most = source, target, gain
		}
	}
	if copies, _ := p.incoming(to); copies >= maxIncoming {
		return 0, 0
	}
	return from, to
}
