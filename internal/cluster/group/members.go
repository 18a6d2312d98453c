package group

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Reconcile moves the group's members one step towards the given ones, if this node leads. A new
// voter is a learner until it has caught up, so adding one never delays a commit. Standbys stay learners.
func (g *Group) Reconcile(voters []uint64, standbys ...uint64) {
	s, _ := g.Status()
	if s.Leader != g.cfg.Node {
		return
	}
	change, id := s.nextChange(voters, standbys)
	if id == 0 {
		return
	}
	g.offer(func() {
		if slices.Equal(s.Voters, g.conf.GetVoters()) { // otherwise s is out of date
			_ = g.raft.ProposeConfChange(&pb.ConfChange{Type: &change, NodeId: &id}) // the next call retries
		}
	})
}

// nextChange returns a leader's next step for Reconcile. id is 0 if there is none.
func (s Status) nextChange(voters, standbys []uint64) (change pb.ConfChangeType, id uint64) {
	have, want := slices.Concat(s.Voters, s.Learners), slices.Concat(voters, standbys)
	for _, id := range have {
		if !slices.Contains(want, id) && id != s.Leader {
			return pb.ConfChangeRemoveNode, id
		}
	}
	distant := slices.Contains(standbys, s.Leader) // under load, the other region is never Current
	switching := slices.ContainsFunc(s.Voters, func(id uint64) bool { return slices.Contains(standbys, id) })
	for _, id := range want {
		caughtUp := slices.Contains(s.Current, id) || switching && slices.Contains(s.Following, id)
		switch {
		case !slices.Contains(have, id):
			return pb.ConfChangeAddLearnerNode, id
		case caughtUp && slices.Contains(voters, id) && slices.Contains(s.Learners, id):
			return pb.ConfChangeAddNode, id
		}
	}
	for _, id := range standbys {
		if !distant && slices.Contains(s.Voters, id) && s.commitsWithout(id) {
			return pb.ConfChangeAddLearnerNode, id
		}
	}
	return 0, 0
}

// commitsWithout reports whether a majority of the other voters follows the leader.
func (s Status) commitsWithout(voter uint64) bool {
	following := 0
	for _, id := range s.Voters {
		if id != voter && (id == s.Leader || slices.Contains(s.Following, id)) {
			following++
		}
	}
	return following > (len(s.Voters)-1)/2
}
