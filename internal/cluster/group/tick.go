package group

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// Waking the process costs far more than a tick does. So a stable group wakes only once in stableTicks,
// together with all others, and makes up for the ticks in between. Its leader sends one heartbeat then.
//
// The lease requires that a follower never counts more ticks than have passed since it heard from its leader.
// So the ticks that it catches up count from that moment, if that is later than its last wake-up. A follower that
// misses a heartbeat wakes for every tick again, long before its election is due.
const (
	stableTicks  = 4
	stablePeriod = stableTicks * tick
	// stableAfter is how long after a change of its leader or members a group can be stable.
	stableAfter = 2 * election
)

// period returns the time from one wake-up to the next.
func (g *Group) period() time.Duration {
	if time.Since(g.changed) < stableAfter {
		return tick
	}
	s := g.raft.BasicStatus()
	if s.RaftState == raft.StateLeader && g.unconfirmed() < stablePeriod+tick {
		return stablePeriod
	}
	if s.RaftState == raft.StateFollower && s.Lead != 0 && g.ticks-g.heard <= stableTicks+1 {
		return stablePeriod
	}
	return tick
}

// advance runs the ticks of a period that has ended, and the work that is due with them.
func (g *Group) advance(period time.Duration) {
	owed := min(period, time.Since(g.ticked)).Round(tick) / tick
	g.ticked = time.Now()
	for range max(owed, 1) {
		g.tick()
	}
	leads := g.raft.BasicStatus().RaftState == raft.StateLeader
	if leads && (period == stablePeriod || g.ticks%heartbeatTicks == 0) {
		g.raft.ReadIndex(binary.BigEndian.AppendUint64(nil, uint64(time.Since(g.began))))
	}
	if !leads && g.ticks == 1 && slices.Equal(g.conf.GetVoters(), []uint64{g.cfg.Node}) {
		_ = g.raft.Campaign() // there is nobody to wait for
	}
	g.noteOffset()
	g.publish()
	g.syncCommit(commitSyncDelay)
	g.compactIfDue()
}

func (g *Group) tick() {
	g.raft.Tick()
	// Retry a split vote sooner. A candidate has no leader whose lease it must wait out.
	s := g.raft.BasicStatus().RaftState
	if s == raft.StateCandidate || s == raft.StatePreCandidate {
		g.raft.Tick()
		g.raft.Tick()
	} else if s == raft.StateFollower && g.ticks-g.heard > electionTicks {
		// The leader's lease is over. The rest of the wait only prevents split votes, and a quarter of it is enough for that.
		g.raft.Tick()
		g.raft.Tick()
		g.raft.Tick()
	}
	g.ticks++
	if g.raft.BasicStatus().RaftState != raft.StateFollower {
		g.heard = g.ticks
	}
}
