package group

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A logMaker makes the logs that elections and proposals would.
type logMaker struct {
	random *rand.Rand
	clock  uint64
}

// extend returns a copy of log that goes on with that many elections.
func (m *logMaker) extend(log []*pb.Entry, elections int) []*pb.Entry {
	log = slices.Clone(log)
	var term uint64
	if len(log) > 0 {
		term = log[len(log)-1].GetTerm()
	}
	add := func(data []byte) {
		log = append(log, &pb.Entry{Index: new(uint64(len(log) + 1)), Term: new(term), Data: data})
	}
	for range elections {
		term += 1 + m.random.Uint64N(2)
		m.clock++
		add(nil)
		add(binary.BigEndian.AppendUint64(nil, m.clock|markFlag))
		for number := range m.random.Uint64N(4) {
			add(binary.BigEndian.AppendUint64(nil, number+1))
		}
	}
	return log
}

// timelineOf returns the timeline of a replica that has compacted a log somewhere, and restarted.
func (m *logMaker) timelineOf(log []*pb.Entry) Timeline {
	var t timelineBuilder
	for _, e := range log {
		t.add(e)
	}
	base := log[m.random.IntN(len(log))]
	t = newTimelineBuilder(&pb.SnapshotMetadata{Index: base.Index, Term: base.Term}, t.encodeUpTo(base.GetIndex()))
	for _, e := range log {
		t.add(e)
	}
	return t.Timeline
}

func TestTimelinesTellARollbackFromALag(t *testing.T) {
	m := logMaker{random: rand.New(rand.NewPCG(1, 2))}
	for round := range 300 {
		log := m.extend(nil, 8+m.random.IntN(maxMarks))
		cut := len(log) - 2 - m.random.IntN(12)
		if proposalNumber(log[cut])&markFlag != 0 {
			cut-- // the snapshot is not from the middle of an election
		}
		whole := m.timelineOf(log)
		lagging := m.timelineOf(log[:1+m.random.IntN(len(log))])
		if whole.Compare(lagging) != NoRollback || lagging.Compare(whole) != NoRollback {
			t.Fatalf("round %d: a lag counts as a rollback", round)
		}
		forked := m.timelineOf(m.extend(log[:cut], 1+m.random.IntN(20)))
		if a, b := forked.Compare(whole), whole.Compare(forked); a != ThisRolledBack || b != OtherRolledBack {
			t.Fatalf("round %d: after a rollback from %d to %d, the results are %d and %d", round, len(log), cut, a, b)
		}
	}
}

func TestLeaderFromAMemorySnapshot(t *testing.T) {
	leader := Timeline{Commit: 40, End: 41, Term: 3}
	for _, c := range []struct {
		other Timeline
		want  Rollback
	}{
		{Timeline{Commit: 42, Term: 3}, ThisRolledBack},
		{Timeline{Commit: 41, Term: 3}, NoRollback},
		{Timeline{Commit: 90, Term: 4}, NoRollback}, // it was deposed, and does not know yet
	} {
		if got := leader.Compare(c.other); got != c.want {
			t.Errorf("with %+v: got %d, want %d", c.other, got, c.want)
		}
	}
}

func TestSnapshotWaitsForItsMembers(t *testing.T) {
	g := &Group{conf: &pb.ConfState{Voters: []uint64{1}, Learners: []uint64{2}}}
	g.applied = point{5, 1, &pb.ConfState{Voters: []uint64{1}}}
	if _, err := (storage{g: g}).Snapshot(); !errors.Is(err, raft.ErrSnapshotTemporarilyUnavailable) {
		t.Errorf("a snapshot without the new member: %v", err)
	}
}
