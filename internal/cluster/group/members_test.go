package group

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Nodes 1 to 3 hand over to nodes 4 to 6.
func TestStepsOfASwitch(t *testing.T) {
	type ids = []uint64
	for name, c := range map[string]struct {
		status Status
		change pb.ConfChangeType
		id     uint64
	}{
		"a distant learner gets a vote": {
			Status{Leader: 1, Voters: ids{1, 2, 3}, Learners: ids{4, 5, 6}, Following: ids{2, 3, 5}}, pb.ConfChangeAddNode, 5},
		"the old leader takes no vote away": {
			Status{Leader: 1, Voters: ids{1, 2, 3, 4, 5, 6}, Following: ids{2, 3, 4, 5, 6}}, 0, 0},
		"the new one does": {
			Status{Leader: 4, Voters: ids{1, 2, 3, 4, 5, 6}, Following: ids{1, 2, 3, 5, 6}}, pb.ConfChangeAddLearnerNode, 1},
		"but none that its majority needs": {
			Status{Leader: 4, Voters: ids{2, 3, 4, 5, 6}, Learners: ids{1}, Following: ids{1, 2, 3}}, 0, 0},
		"a standby that keeps up gets no vote": {
			Status{Leader: 4, Voters: ids{4, 5, 6}, Learners: ids{1, 2, 3}, Current: ids{1, 2, 3}, Following: ids{1, 2, 3}}, 0, 0},
	} {
		if change, id := c.status.nextChange(ids{4, 5, 6}, ids{1, 2, 3}); change != c.change || id != c.id {
			t.Errorf("%s: got %v of node %d", name, change, id)
		}
	}
}
