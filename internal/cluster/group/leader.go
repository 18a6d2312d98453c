package group

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

// MaxChange is the size of the largest change, in bytes.
const MaxChange = 512 << 20

// ErrDeposed says that this node stopped leading. A change that was being proposed
// may still be committed by the next leader.
var ErrDeposed = errs.E(errs.Unavailable, "the cluster is changing its leader; check whether the change was made, then try again")

// A Leader is one uninterrupted period in which this node may change the state.
// It begins when every earlier change has been applied.
type Leader struct {
	// Machine is valid until Config.Lead returns.
	Machine Machine

	g      *Group
	term   uint64
	held   context.Context // ends when proposals stop working
	depose context.CancelFunc
	resign context.CancelFunc // asks Config.Lead to return

	// Guarded by g.mu.
	waiting   map[uint64]*proposal
	successor uint64
}

type proposal struct {
	apply func(index uint64) error
	done  chan error
}

// Valid reports whether no other node can have been elected yet.
func (l *Leader) Valid() bool { return l.held.Err() == nil && l.g.unconfirmed() < lease }

// Held returns a context that ends when proposals stop working.
func (l *Leader) Held() context.Context { return l.held }

func (g *Group) unconfirmed() time.Duration {
	return time.Since(g.began) - time.Duration(g.confirmed.Load())
}

// Propose replicates the change that is the concatenation of parts. If apply is not nil, it
// runs instead of Machine.Apply on this node, and never after Propose has returned.
//
// It takes no context: a caller who gave up would not know what the state is.
func (l *Leader) Propose(apply func(index uint64) error, parts ...[]byte) error {
	return l.propose(l.g.proposals.Add(1), apply, parts)
}

func (l *Leader) propose(id uint64, apply func(index uint64) error, parts [][]byte) error {
	g, p := l.g, &proposal{apply, make(chan error, 1)}
	data := slices.Concat(append([][]byte{binary.BigEndian.AppendUint64(nil, id)}, parts...)...)
	if len(data) > MaxChange {
		return errs.E(errs.Invalid, "a cluster replicates at most %d MiB in one change; split it up", MaxChange>>20)
	}
	g.mu.Lock()
	l.waiting[id] = p
	g.mu.Unlock()
	g.call(l.held, func() {
		if l.held.Err() != nil || g.raft.BasicStatus().GetTerm() != l.term || g.raft.Propose(data) != nil {
			l.depose()
		}
	})
	select {
	case err := <-p.done:
		return err
	case <-l.held.Done():
	}
	g.mu.Lock()
	_, unclaimed := l.waiting[id]
	delete(l.waiting, id)
	g.mu.Unlock()
	if unclaimed {
		return ErrDeposed
	}
	return <-p.done
}

// claim returns the proposal that waits for an entry, or nil. The caller must answer it.
func (g *Group) claim(term, id uint64) *proposal {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader == nil || g.leader.term != term {
		return nil
	}
	p := g.leader.waiting[id]
	delete(g.leader.waiting, id)
	return p
}

func (g *Group) depose() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader != nil {
		g.leader.depose()
	}
}

// HandOver asks Config.Lead to return, and then makes another node the leader.
func (g *Group) HandOver(to uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leader != nil {
		g.leader.successor = to
		g.leader.resign()
	}
}

func (g *Group) leadWhenElected(ctx context.Context) {
	for ctx.Err() == nil && g.life.Err() == nil {
		s, view := g.Status()
		if s.Leader == g.cfg.Node {
			if to, leave := g.lead(ctx, view, s.Term); leave {
				g.transfer(ctx, view, to)
			} else {
				sleep.For(view, tick)
			}
			continue
		}
		select {
		case <-view.Done():
		case <-ctx.Done():
		}
	}
}

// lead runs Config.Lead once. It reports whether this node should give up the
// leadership, and the successor that HandOver named.
func (g *Group) lead(ctx, view context.Context, term uint64) (successor uint64, leave bool) {
	l := &Leader{g: g, term: term, waiting: map[uint64]*proposal{}}
	l.held, l.depose = context.WithCancel(view)
	defer l.depose()
	serving, resign := context.WithCancel(l.held)
	defer context.AfterFunc(ctx, resign)()
	l.resign = resign
	g.mu.Lock()
	g.leader = l
	g.mu.Unlock()
	// Raft steps down by itself, but later than a successor can start, and never while its disk hangs.
	g.tasks.Go(func() {
		for left := election; left > 0 && sleep.For(l.held, left); {
			left = election - g.unconfirmed()
		}
		l.depose()
	})
	// An empty change returns when all earlier ones are applied.
	if l.propose(newMarkID(), nil, nil) == nil && serving.Err() == nil {
		g.inUse.RLock()
		l.Machine = g.machine
		err := g.cfg.Lead(serving, l)
		g.inUse.RUnlock()
		if err != nil && serving.Err() == nil {
			g.report("cannot lead", err)
			sleep.For(serving, retry) // the others may fail in the same way
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.leader = nil
	return l.successor, l.held.Err() == nil || g.status.Problem != "" && time.Since(g.problemAt) < 2*election
}

// transfer passes the leadership to a node, or with 0 to any that keeps up.
func (g *Group) transfer(ctx, view context.Context, to uint64) {
	s, _ := g.Status()
	able := slices.DeleteFunc(slices.Clone(s.Current), func(id uint64) bool { return !slices.Contains(s.Voters, id) })
	if to == 0 && len(able) > 0 {
		to = able[rand.N(len(able))]
	}
	if to == 0 && view.Err() == nil {
		sleep.For(ctx, tick)
		return
	}
	g.offer(func() {
		if view.Err() == nil {
			g.raft.TransferLeader(to)
		}
	})
	if failed := sleep.For(view, election+2*tick); failed && ctx.Err() == nil {
		g.endTerm(ctx, view)
	} else if !failed && ctx.Err() != nil {
		// Stay until the successor has won: it may need this node's vote.
		if s, next := g.Status(); s.Leader == 0 {
			sleep.For(next, election/2)
		}
	}
}

// endTerm steps down after a failed transfer. The order to take over may still reach the other node, and
// the election that it starts would ignore this node's lease. In a later term, the order has no effect.
func (g *Group) endTerm(ctx, view context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(view, cancel)()
	g.call(ctx, func() {
		if view.Err() == nil { // Raft has no call for this, but yields to any message of a later term
			_ = g.raft.Step(&pb.Message{Type: new(pb.MsgHeartbeatResp), From: &g.cfg.Node, Term: new(g.raft.BasicStatus().GetTerm() + 1)})
		}
	})
	<-ctx.Done()
}
