package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// A model carries a Plan out as the groups' leaders would.
type model struct {
	Plan
	t      *testing.T
	random *rand.Rand
}

// newModel returns one node with a control group, and that many groups of two more kinds.
func newModel(t *testing.T, seed uint64, groups int, zone string) *model {
	m := &model{t: t, random: rand.New(rand.NewPCG(seed, 71))}
	m.join(zone)
	for n := range 1 + 2*groups {
		kind := fmt.Sprint((n + groups - 1) / groups)
		m.Groups = append(m.Groups, Group{Replicas: []Replica{{Node: 1}}, Kind: kind, Load: 1, Led: true, Voters: []uint64{1}})
	}
	return m
}

func (m *model) join(zones ...string) {
	for _, zone := range zones {
		m.Nodes = append(m.Nodes, Node{ID: uint64(len(m.Nodes) + 1), Zone: zone, Up: true, Room: 100})
	}
}

// step plans once, and lets some groups follow. It reports whether anything is under way.
func (m *model) step() (busy bool) {
	staying := slices.DeleteFunc(slices.Clone(m.Nodes), func(n Node) bool { return n.Leaving })
	for n := range m.Groups {
		g := &m.Groups[n]
		g.Want, g.Healthy, g.Dropped = min(3, len(staying)), nil, nil
		for _, node := range m.Nodes {
			if !slices.Contains(g.Voters, node.ID) {
				g.Dropped = append(g.Dropped, node.ID)
			} else if node.Up {
				g.Healthy = append(g.Healthy, node.ID)
			}
		}
		if len(g.Healthy) <= len(g.Voters)/2 {
			m.t.Fatalf("group %d has lost its majority: %+v", n, g)
		}
	}
	before := fmt.Sprint(m.Groups)
	m.Version++
	m.Advance()
	busy = before != fmt.Sprint(m.Groups)
	for n := range m.Groups {
		g := &m.Groups[n]
		next := slices.DeleteFunc(Members(g.Replicas), func(id uint64) bool { return !m.node(id).Up && !slices.Contains(g.Voters, id) })
		busy = busy || !slices.Equal(next, g.Voters)
		if m.random.IntN(2) == 0 {
			g.Voters = next
		}
	}
	return busy
}

// settle steps until nothing is left to do, and returns the decisions.
func (m *model) settle() []string {
	m.t.Helper()
	m.Decisions = nil
	for range 1000 {
		if !m.step() {
			return m.Decisions
		}
	}
	m.t.Fatalf("the replicas keep moving: %v", m.Decisions)
	return nil
}

func (m *model) count(node uint64, kind string) (n int) {
	for _, g := range m.Groups {
		if g.Kind == kind && g.on(node) != nil {
			n++
		}
	}
	return n
}

func (m *model) expectNoMoves(when string) {
	m.t.Helper()
	if moves := m.settle(); len(moves) > 0 {
		m.t.Errorf("%s: %v", when, moves)
	}
}

func TestEachKindIsSpreadEvenly(t *testing.T) {
	for seed := range uint64(8) {
		m := newModel(t, seed, 6, "")
		for _, nodes := range []int{3, 6, 9, 18} {
			for len(m.Nodes) < nodes {
				m.join("")
				m.step()
			}
			m.settle()
			for _, n := range m.Nodes {
				if a, b := m.count(n.ID, "1"), m.count(n.ID, "2"); a != 18/nodes || b != 18/nodes {
					t.Fatalf("seed %d: node %d of %d has %d and %d replicas", seed, n.ID, nodes, a, b)
				}
			}
		}
	}
}

// Nodes join, leave and fail, also in the middle of moves, with zones of unequal size and groups of unequal load.
func TestRandomChangesKeepMajoritiesAndComeToRest(t *testing.T) {
	for seed := range uint64(20) {
		m := newModel(t, seed, 4, "a")
		m.join("b", "c")
		m.settle()
		for range 8 {
			m.join(string(rune('a' + m.random.IntN(4))))
			m.Groups[m.random.IntN(len(m.Groups))].Load = 1 + 20*m.random.Float64()
			for range m.random.IntN(4) {
				m.step()
			}
			switch node := &m.Nodes[m.random.IntN(len(m.Nodes))]; m.random.IntN(4) {
			case 0:
				node.Leaving = true
			case 1:
				node.Up, node.Away = false, true
			case 2:
				m.Groups[0].Replicas[0].Damaged = true
			}
			m.settle()
			m.checkAtRest(seed)
		}
		for n := range m.Groups {
			m.Groups[n].Load *= 2
		}
		m.expectNoMoves("when all groups grow alike")
	}
}

func (m *model) checkAtRest(seed uint64) {
	available := map[string]bool{}
	for _, n := range m.Nodes {
		if n.Up && !n.Leaving {
			available[n.Zone] = true
		}
	}
	for n, g := range m.Groups {
		zones := map[string]bool{}
		for _, r := range g.Replicas {
			zones[m.node(r.Node).Zone] = true
		}
		if !g.settled() || len(g.Replicas) != 3 || len(zones) != min(3, len(available)) {
			m.t.Fatalf("seed %d: group %d is %+v on %+v", seed, n, g, m.Nodes)
		}
	}
}

func TestAbsentNodeIsReplacedOnlyLateAndWithASpare(t *testing.T) {
	m := newModel(t, 1, 2, "")
	m.join("", "")
	m.settle()
	m.Nodes[1].Up, m.Nodes[1].Away = false, true
	m.expectNoMoves("without a spare node")
	m.Nodes[1].Away = false
	m.join("")
	m.expectNoMoves("during a restart")
	m.Nodes[1].Away, m.Nodes[3].Room = true, -1
	m.expectNoMoves("when the spare's disk is full")
	m.Nodes[3].Room = 100
	if moves := m.settle(); len(moves) != len(m.Groups) || m.count(2, "1") != 0 {
		t.Errorf("the moves are %v", moves)
	}
}

func TestHeavyGroupGetsNodesOfItsOwn(t *testing.T) {
	m := newModel(t, 1, 6, "")
	m.join("", "", "", "", "")
	m.settle()
	m.Groups[1].Load = 1.05
	m.expectNoMoves("after a small change")
	m.Groups[1].Load = 30
	m.settle()
	for _, r := range m.Groups[1].Replicas {
		if n := m.count(r.Node, "1"); n != 1 {
			t.Errorf("node %d has %d groups of that kind", r.Node, n)
		}
	}
}

func TestDamagedReplicaStaysWhileTheMajorityNeedsIt(t *testing.T) {
	m := newModel(t, 1, 1, "")
	m.join("", "")
	m.settle()
	m.Nodes[2].Up = false
	m.Groups[1].on(1).Damaged = true
	m.expectNoMoves("with one healthy replica")
	m.Nodes[2].Up = true
	m.settle()
	if r := m.Groups[1].on(1); r == nil || r.Damaged || r.Since == 0 {
		t.Errorf("the replica is %+v", r)
	}
}

func TestPinnedReplicaStays(t *testing.T) {
	m := newModel(t, 1, 2, "a")
	for n := range m.Groups {
		m.Groups[n].Pinned = 1
	}
	m.join("a", "a")
	m.settle()
	m.join("b", "b", "c", "c")
	m.settle()
	m.checkAtRest(1)
	if m.count(1, "1") != 2 {
		t.Errorf("the groups are %+v", m.Groups)
	}
}
