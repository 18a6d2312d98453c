package group

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// NeedsCopy in Status.Behind says that a learner may need the whole state.
const NeedsCopy = -1

// maxFollowingLag is how many bytes a member may lack and still be in Status.Following.
const maxFollowingLag = 4 << 20

// An offset is the value of Status.Written when the log ended at an index.
type offset struct {
	index   uint64
	written int64
}

// noteOffset records the end of the log, and forgets the offsets of entries that have left memory.
func (g *Group) noteOffset() {
	first, _ := g.memory.FirstIndex()
	last, _ := g.memory.LastIndex()
	for len(g.offsets) > 1 && g.offsets[1].index < first {
		g.offsets = g.offsets[1:]
	}
	for len(g.offsets) > 0 && g.offsets[len(g.offsets)-1].index > last { // a new leader has cut the log
		g.offsets = g.offsets[:len(g.offsets)-1]
	}
	if len(g.offsets) == 0 || g.offsets[len(g.offsets)-1].index < last {
		g.offsets = append(g.offsets, offset{last, g.written.Load()})
	}
}

// bytesAfter returns the size of the entries after index. The result may be too high by the entries of one wake-up.
func (g *Group) bytesAfter(index uint64) int64 {
	i, exact := slices.BinarySearchFunc(g.offsets, index, func(o offset, index uint64) int { return cmp.Compare(o.index, index) })
	if !exact {
		i--
	}
	if i < 0 {
		return NeedsCopy
	}
	return g.written.Load() - g.offsets[i].written
}

// describeFollowers fills in what only a leader knows. committed is the commit index of the last wake-up.
func (g *Group) describeFollowers(s *Status, committed uint64) {
	if len(s.Learners) > 0 {
		s.Behind = make(map[uint64]int64, len(s.Learners))
	}
	g.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		behind := g.bytesAfter(p.Match)
		if slices.Contains(s.Learners, id) {
			s.Behind[id] = behind
		}
		if id == g.cfg.Node || p.State != tracker.StateReplicate {
			return
		}
		if p.Match >= committed {
			s.Current = append(s.Current, id)
		}
		if behind != NeedsCopy && behind <= maxFollowingLag {
			s.Following = append(s.Following, id)
		}
	})
}

// End returns an upper bound on the indexes of all changes acknowledged so far, or 0 if another node may be the leader by now.
func (l *Leader) End() uint64 {
	if !l.Valid() {
		return 0
	}
	last, _ := l.g.memory.LastIndex()
	return last
}
