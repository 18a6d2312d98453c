package group

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Raft assumes that a majority never forgets. If a majority starts from old snapshots of its disks, it commits different entries
// at indexes that were committed before, often even in the same term, and Raft treats those as equal. Timelines tell them apart.
//
// Two kinds of committed entries leave a mark: the first of a term, and the first proposal of a Leader, whose number is
// the time in nanoseconds. Nothing is acknowledged after a start until both are committed. So replicas have the same
// entries in a range of indexes if they have the same marks there. Marks outlast compaction, and travel with snapshots.
//
// In this example, the primary's disk was copied at index 40, and the primary was started from that copy on Tuesday:
//
//	standby  2: term 2   3: Monday                               commit 90
//	primary  2: term 2   3: Monday   41: term 3   42: Tuesday    commit 42
//
// The standby has committed index 41 without a mark, so they differ. That stays visible however far the primary goes on.

const (
	// markFlag in the number of a proposal says that it leaves a mark. Earlier releases see an ordinary number.
	markFlag = 1 << 62
	// maxMarks is how many marks a replica keeps. An election adds two.
	maxMarks = 512
	markSize = 16
)

// A Mark identifies a committed entry.
type Mark struct {
	_     struct{} `cbor:",toarray"`
	Index uint64
	ID    uint64 // a term, or a time with markFlag
}

// A Timeline summarises which entries a replica has committed.
type Timeline struct {
	After, Commit uint64
	Marks         []Mark // all whose index is in (After, Commit]; never changed in place

	Term uint64 // the replica's present one
	End  uint64 // the last index in its log if it leads that term, or else 0
}

// A Rollback says which of two replicas has gone back in time.
type Rollback int

// The results of Timeline.Compare.
const (
	NoRollback Rollback = iota
	ThisRolledBack
	OtherRolledBack
)

// Compare looks for a contradiction with another replica's timeline, which must have been read before t.
func (t Timeline) Compare(other Timeline) Rollback {
	after, end := max(t.After, other.After), min(t.Commit, other.Commit)
	ours, theirs := t.marksAfter(after), other.marksAfter(after)
	for len(ours) > 0 && len(theirs) > 0 && ours[0] == theirs[0] {
		ours, theirs = ours[1:], theirs[1:]
	}
	ourNext, theirNext := firstIndex(ours), firstIndex(theirs)
	if min(ourNext, theirNext) > end {
		// A machine that resumes from a snapshot of its memory leaves no mark. But a true
		// leader has every entry that was committed up to its term.
		if t.End != 0 && other.Term <= t.Term && other.Commit > t.End {
			return ThisRolledBack
		}
		return NoRollback
	}
	// The replica that was started at the fork has gone back. After a snapshot of a stopped node, both were started there,
	// and the one that started later has gone back.
	if ourNext < theirNext || ourNext == theirNext && firstTime(ours) > firstTime(theirs) {
		return ThisRolledBack
	}
	return OtherRolledBack
}

func firstIndex(marks []Mark) uint64 {
	if len(marks) == 0 {
		return math.MaxUint64
	}
	return marks[0].Index
}

func firstTime(marks []Mark) uint64 {
	for _, m := range marks {
		if m.ID&markFlag != 0 {
			return m.ID
		}
	}
	return math.MaxUint64 // it is being proposed just now
}

func (t Timeline) marksAfter(index uint64) []Mark {
	first := slices.IndexFunc(t.Marks, func(m Mark) bool { return m.Index > index })
	if first < 0 {
		return nil
	}
	return t.Marks[first:]
}

// encodeUpTo returns the part of the timeline that belongs to a snapshot at index.
func (t Timeline) encodeUpTo(index uint64) []byte {
	b := binary.BigEndian.AppendUint64(nil, min(t.After, index))
	for _, m := range t.Marks {
		if m.Index <= index {
			b = binary.BigEndian.AppendUint64(b, m.Index)
			b = binary.BigEndian.AppendUint64(b, m.ID)
		}
	}
	return b
}

// A timelineBuilder extends a timeline by committed entries.
type timelineBuilder struct {
	Timeline
	commitTerm uint64 // of the entry at Commit
}

// newTimelineBuilder starts at a snapshot. A snapshot from an earlier release has no encoded timeline.
func newTimelineBuilder(base *pb.SnapshotMetadata, encoded []byte) timelineBuilder {
	t := timelineBuilder{Timeline{After: base.GetIndex(), Commit: base.GetIndex()}, base.GetTerm()}
	if len(encoded)%markSize != 8 {
		return t
	}
	t.After = binary.BigEndian.Uint64(encoded)
	for b := range slices.Chunk(encoded[8:], markSize) {
		t.Marks = append(t.Marks, Mark{Index: binary.BigEndian.Uint64(b), ID: binary.BigEndian.Uint64(b[8:])})
	}
	return t
}

// add takes in the next committed entry, and ignores one that it has seen.
func (t *timelineBuilder) add(e *pb.Entry) {
	if e.GetIndex() <= t.Commit {
		return
	}
	if e.GetTerm() != t.commitTerm {
		t.Marks = append(t.Marks, Mark{Index: e.GetIndex(), ID: e.GetTerm()})
	} else if id := proposalNumber(e); id&markFlag != 0 {
		t.Marks = append(t.Marks, Mark{Index: e.GetIndex(), ID: id})
	}
	t.Commit, t.commitTerm = e.GetIndex(), e.GetTerm()
	if len(t.Marks) > maxMarks {
		t.After, t.Marks = t.Marks[0].Index, t.Marks[1:]
	}
}

// proposalNumber returns 0 for Raft's own entries.
func proposalNumber(e *pb.Entry) uint64 {
	if e.GetType() != pb.EntryNormal || len(e.Data) < idSize {
		return 0
	}
	return binary.BigEndian.Uint64(e.Data)
}

func newMarkID() uint64 { return uint64(time.Now().UnixNano())%markFlag | markFlag }

// Timeline returns the replica's timeline. It includes every entry that has been applied.
func (g *Group) Timeline() Timeline {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.published
}

// extendTimeline takes in committed entries, and updates what Timeline returns.
func (g *Group) extendTimeline(committed []*pb.Entry) {
	for _, e := range committed {
		g.timeline.add(e)
	}
	t := g.timeline.Timeline
	t.Term = g.stored.State.GetTerm()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.status.Leader == g.cfg.Node && g.status.Term == t.Term {
		t.End, _ = g.memory.LastIndex()
	}
	g.published = t
}
