package group

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

const (
	compactSize = 16 << 20
	// compactAge bounds how long deleted data, such as a shredded key, stays in the log.
	compactAge = 5 * time.Minute

	// Bytes of compacted entries that stay in memory, so that followers need no snapshot.
	keepAlways     = 1 << 20
	keepForLagging = 64 << 20
	keepForCopying = 512 << 20 // a snapshot is useless without the entries that follow it
	entryOverhead  = 128
	// maxStall is how long a follower still counts as catching up while it accepts no entries, as with a full disk.
	maxStall = time.Minute
)

// A match is the index up to which a follower has the log, and the time since which it has been there.
type match struct {
	index uint64
	since time.Time
}

// compactIfDue syncs the state in the background, and then drops the log up to there.
func (g *Group) compactIfDue() {
	at := g.lastApplied()
	if g.compacting || at.index <= g.stored.Base.GetIndex() || g.log.Size() < compactSize && time.Since(g.compacted) < compactAge {
		return
	}
	g.compacting = true
	g.tasks.Go(func() {
		synced := g.retryWrite("cannot write the replicated state", func() error {
			g.inUse.RLock()
			defer g.inUse.RUnlock()
			return g.machine.Sync()
		})
		g.call(g.life, func() {
			g.compacting, g.compacted = false, time.Now()
			if synced && at.index > g.stored.Base.GetIndex() { // a snapshot may have been installed meanwhile
				g.stored.Base = at.metadata()
				g.rewriteLog()
				g.trimMemory(at.index)
			}
		})
	})
}

// trimMemory frees the entries up to base that no follower is likely to need.
func (g *Group) trimMemory(base uint64) {
	slowest, most := base, keepForLagging
	before := g.matched
	g.matched = map[uint64]match{}
	if g.raft.BasicStatus().RaftState == raft.StateLeader {
		g.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			slowest = min(slowest, max(p.Match, p.PendingSnapshot))
			g.matched[id] = before[id]
			if p.Match != before[id].index {
				g.matched[id] = match{p.Match, time.Now()}
			}
			catchesUp := p.State == tracker.StateReplicate && time.Since(g.matched[id].since) < maxStall
			if p.Match < base && (catchesUp || p.State == tracker.StateSnapshot) {
				most = keepForCopying
			}
		})
	}
	first, _ := g.memory.FirstIndex()
	size := 0
	for _, e := range slices.Backward(g.entriesAfter(first - 1)) {
		size += len(e.Data) + entryOverhead
		if i := e.GetIndex(); i <= base && size > most || i <= slowest && size > keepAlways {
			_ = g.memory.Compact(i) // i is in memory
			return
		}
	}
}
