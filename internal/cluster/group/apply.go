package group

import (
	"encoding/binary"
	"errors"
	"os"

	pb "go.etcd.io/raft/v3/raftpb"
)

// idSize is the length of the proposal number that precedes the change in an entry.
const idSize = 8

// A point is a position in the log, with the members at that time.
type point struct {
	index, term uint64
	conf        *pb.ConfState
}

func pointOf(m *pb.SnapshotMetadata) point { return point{m.GetIndex(), m.GetTerm(), m.GetConfState()} }

func (p point) metadata() *pb.SnapshotMetadata {
	return &pb.SnapshotMetadata{Index: &p.index, Term: &p.term, ConfState: p.conf}
}

// A task brings the state to a point, by a committed entry or by a snapshot.
type task struct {
	point
	data     []byte
	from, to string // of a snapshot: the old and the new folder
}

func (g *Group) enqueue(t task) {
	g.backlog.Add(int64(len(t.data)))
	g.mu.Lock()
	g.queue = append(g.queue, t)
	g.mu.Unlock()
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

func (g *Group) lastApplied() point {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.applied
}

func (g *Group) applyAll() {
	for {
		select {
		case <-g.life.Done():
			return
		case <-g.wake:
		}
		g.mu.Lock()
		tasks := g.queue
		g.queue = nil
		g.mu.Unlock()
		for _, t := range tasks {
			if g.life.Err() != nil || !g.apply(t) {
				return
			}
			g.backlog.Add(-int64(len(t.data)))
			g.mu.Lock()
			g.applied = t.point
			g.mu.Unlock()
		}
	}
}

// apply does one task, and reports false if the group stopped first.
func (g *Group) apply(t task) bool {
	if t.to != "" {
		return g.retryWrite("cannot open the copy from the leader", func() error { return g.replaceMachine(t.from, t.to) })
	}
	if len(t.data) < idSize {
		return true // Raft's own
	}
	if binary.BigEndian.Uint64(t.data)&checksumFlag != 0 {
		g.beginChecksum(t.index)
	}
	write := func(index uint64) error {
		if len(t.data) == idSize {
			return nil
		}
		return g.machine.Apply(index, t.data[idSize:])
	}
	if p := g.claim(t.term, binary.BigEndian.Uint64(t.data)); p != nil {
		if p.apply == nil {
			p.apply = write
		}
		if p.apply(t.index) == nil {
			p.done <- nil
			return true
		}
		g.depose() // first, so that nothing is computed from a state without this change
		p.done <- ErrDeposed
	}
	return g.retryWrite("cannot apply a replicated change", func() error { return write(t.index) })
}

func (g *Group) replaceMachine(from, to string) error {
	next, err := g.cfg.Open(to)
	if err != nil {
		return err
	}
	g.endChecksum()
	g.inUse.Lock()
	old := g.machine
	g.machine = next
	g.inUse.Unlock()
	if err := errors.Join(old.Close(), os.RemoveAll(from)); err != nil {
		g.cfg.Log.Warn("cannot remove the outdated state; the next start does", "err", err)
	}
	return nil
}
