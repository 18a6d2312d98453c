package group

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/keepmq/keepmq/internal/base/durable"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

// maxBacklog is how many bytes may wait for the applier before a follower stops accepting entries.
const maxBacklog = 128 << 20

const cannotWriteLog = "cannot write the replication log"

// ErrForgot says that this replica lacks entries that it once confirmed.
var ErrForgot = errors.New("this node has lost changes that it had confirmed; its disk is damaged or its data folder is an old copy")

// Step hands the group a message from another node. It may drop it; Raft retries.
func (g *Group) Step(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgSnap, pb.MsgProp: // snapshots come through ReceiveSnapshot
		return
	case pb.MsgApp:
		if g.backlog.Load() > maxBacklog {
			return
		}
	case pb.MsgPreVote, pb.MsgVote:
		// Before a restart, this node may have confirmed a lease that has not expired yet.
		// A vote request with a context comes from an election that the leader itself asked for.
		if time.Since(g.began) < lease && len(m.Context) == 0 {
			return
		}
	}
	g.offer(func() {
		if !g.accepts(m) {
			return
		}
		switch m.GetType() {
		case pb.MsgHeartbeat, pb.MsgApp, pb.MsgVote:
			g.heard, g.ticked = g.ticks, time.Now()
		}
		_ = g.raft.Step(m) // refuses only messages from former members
	})
}

// accepts reports whether Raft may see a message.
func (g *Group) accepts(m *pb.Message) bool {
	last, _ := g.memory.LastIndex()
	empty := last == 0
	switch m.GetType() {
	case pb.MsgPreVote, pb.MsgVote:
		// An empty replica must not vote: the request is meant for an earlier replica on this node, whose entries this one lacks.
		return !empty
	case pb.MsgAppResp:
		return m.GetIndex() <= last // otherwise this replica has gone back in time, and the sender confirms other entries
	case pb.MsgHeartbeat:
		if m.GetCommit() <= last || m.GetTerm() < g.raft.BasicStatus().GetTerm() {
			return true
		}
		if empty {
			g.damaged.Store(true)
		} else {
			g.stop(ErrForgot)
		}
		return false
	}
	return true
}

func (g *Group) loop() {
	g.changed = time.Now()
	period := tick
	ticker := time.NewTimer(sleep.Aligned(period))
	defer ticker.Stop()
	g.rewriteLog()
	for g.drain() {
		if period > tick && time.Since(g.changed) < stableAfter {
			period = tick
			ticker.Reset(sleep.Aligned(period))
		}
		select {
		case <-g.life.Done():
		case <-ticker.C:
			g.advance(period)
			period = g.period()
			ticker.Reset(sleep.Aligned(period))
		case fn := <-g.calls:
			fn()
			for range len(g.calls) { // one sync serves them all
				(<-g.calls)()
			}
		}
	}
	g.syncCommit(0)
}

// drain does all the work that Raft has ready, and reports false once the group has stopped.
func (g *Group) drain() bool {
	for g.life.Err() == nil && g.raft.HasReady() {
		g.handle(g.raft.Ready())
	}
	return g.life.Err() == nil
}

func (g *Group) handle(rd raft.Ready) {
	if rd.SoftState != nil {
		g.changed = time.Now()
		g.publish()
	}
	for _, s := range rd.ReadStates {
		g.confirmed.Store(int64(binary.BigEndian.Uint64(s.RequestCtx)))
	}
	// A leader's entries may reach the followers while it syncs them itself (Raft
	// thesis, 10.2.1). Every other message is a promise, and waits for the sync.
	for _, m := range rd.Messages {
		if m.GetType() == pb.MsgApp {
			g.send(m)
		}
	}
	if !g.persist(rd) {
		return
	}
	g.extendTimeline(rd.CommittedEntries)
	g.commit(rd.CommittedEntries)
	for _, m := range rd.Messages {
		if m.GetType() != pb.MsgApp {
			g.send(m)
		}
	}
	g.raft.Advance(rd)
}

func (g *Group) send(m *pb.Message) {
	if m.GetType() == pb.MsgSnap {
		g.tasks.Go(func() { g.sendSnapshot(m) })
	} else if !g.cfg.Send(m) {
		g.raft.ReportUnreachable(m.GetTo())
	}
}

// persist writes what rd needs on disk, and reports false if the group stopped first.
func (g *Group) persist(rd raft.Ready) bool {
	if !raft.IsEmptyHardState(rd.HardState) {
		g.stored.State = rd.HardState
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		return g.install(rd)
	}
	_ = g.memory.Append(rd.Entries) // never fails
	for _, e := range rd.Entries {
		g.written.Add(int64(len(e.Data)))
	}
	// A node that forgot a committed change of members could wait for a majority that is gone.
	changesMembers := slices.ContainsFunc(rd.CommittedEntries, func(e *pb.Entry) bool { return e.GetType() != pb.EntryNormal })
	if rd.MustSync || changesMembers {
		return g.appendLog(rd.Entries)
	}
	if !raft.IsEmptyHardState(rd.HardState) {
		g.unsynced = time.Now()
	}
	return true
}

// appendLog syncs entries and Raft's state, and reports false if the group stopped first.
func (g *Group) appendLog(entries []*pb.Entry) bool {
	g.unsynced = time.Time{}
	if err := g.log.Append(g.stored.State, entries); err != nil {
		g.report(cannotWriteLog, err)
		return g.rewriteLog() // into a new file, because a second sync of this one could skip the data that the failed sync lost
	}
	return true
}

// syncCommit writes a commit index that has waited for delay. Raft does not need it on disk, but without it,
// a leader that has gone back in time could overwrite entries that this replica had applied before its restart.
func (g *Group) syncCommit(delay time.Duration) {
	if !g.unsynced.IsZero() && time.Since(g.unsynced) >= delay {
		g.appendLog(nil)
	}
}

// install switches to the snapshot that ReceiveSnapshot has unpacked.
func (g *Group) install(rd raft.Ready) bool {
	g.unsynced = time.Time{} // the new commit index must not reach the old log
	base := rd.Snapshot.GetMetadata()
	from, to := stateDir(g.cfg.Dir, g.stored.Generation), stateDir(g.cfg.Dir, base.GetIndex())
	if err := errors.Join(os.Rename(g.incoming(), to), durable.Sync(g.cfg.Dir), g.memory.ApplySnapshot(rd.Snapshot), g.memory.Append(rd.Entries)); err != nil {
		g.stop(err)
		return false
	}
	g.changed = time.Now()
	g.stored.Base, g.stored.Generation, g.conf = base, base.GetIndex(), base.GetConfState()
	g.timeline = newTimelineBuilder(base, rd.Snapshot.GetData())
	if !g.rewriteLog() { // commit point: the next start opens the new folder
		return false
	}
	g.enqueue(task{point: pointOf(base), from: from, to: to})
	return true
}

func (g *Group) rewriteLog() bool {
	g.unsynced = time.Time{}
	c := g.stored
	c.Timeline = g.timeline.encodeUpTo(c.Base.GetIndex())
	c.Entries = g.entriesAfter(c.Base.GetIndex())
	return g.retryWrite(cannotWriteLog, func() error { return g.log.Rewrite(c) })
}

// entriesAfter returns the entries that follow index, which must still be in memory.
func (g *Group) entriesAfter(index uint64) (entries []*pb.Entry) {
	if last, _ := g.memory.LastIndex(); last > index {
		entries, _ = g.memory.Entries(index+1, last+1, math.MaxUint64)
	}
	return entries
}

func (g *Group) commit(entries []*pb.Entry) {
	for _, e := range entries {
		data := e.Data
		if e.GetType() == pb.EntryConfChange {
			var change pb.ConfChange
			if err := proto.Unmarshal(data, &change); err != nil {
				g.stop(err)
				return
			}
			g.conf, data = g.raft.ApplyConfChange(&change), nil
			g.changed = time.Now()
		}
		g.enqueue(task{point: point{e.GetIndex(), e.GetTerm(), g.conf}, data: data})
	}
}

// publish updates what Status returns.
func (g *Group) publish() {
	s := g.raft.BasicStatus()
	g.mu.Lock()
	defer g.mu.Unlock()
	next := Status{
		Leader:   s.Lead,
		Term:     s.GetTerm(),
		Commit:   s.GetCommit(),
		Voters:   g.conf.GetVoters(),
		Learners: g.conf.GetLearners(),
		Problem:  g.status.Problem,
	}
	next.Last, _ = g.memory.LastIndex()
	next.LastTerm, _ = g.memory.Term(next.Last)
	if s.RaftState == raft.StateLeader {
		g.describeFollowers(&next, g.status.Commit)
	}
	if next.Leader != g.status.Leader || next.Term != g.status.Term {
		g.endView()
		g.view, g.endView = context.WithCancel(g.life)
	}
	g.status = next
}
