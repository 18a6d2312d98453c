package cluster

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestHeartbeatsFollowUnconfirmedEntries(t *testing.T) {
	var route heartbeatRoute
	for _, step := range []struct {
		what      string
		message   *pb.Message
		coalesced bool
	}{
		{"entries", &pb.Message{Type: new(pb.MsgApp), Index: new(uint64(5)), Entries: make([]*pb.Entry, 2)}, false},
		{"a heartbeat while one is unconfirmed", &pb.Message{Type: new(pb.MsgHeartbeat), Commit: new(uint64(6))}, false},
		{"a heartbeat after that", &pb.Message{Type: new(pb.MsgHeartbeat), Commit: new(uint64(7))}, true},
		{"a vote", &pb.Message{Type: new(pb.MsgVote)}, false},
		{"the answer to a heartbeat that came alone", &pb.Message{Type: new(pb.MsgHeartbeatResp)}, false},
	} {
		if got := route.coalesces(step.message); got != step.coalesced {
			t.Errorf("%s: coalesced is %v", step.what, got)
		}
	}
}

func TestHeartbeatsOfUnknownGroupsAndNodesAreIgnored(t *testing.T) {
	storing := &peer{routes: make([]heartbeatRoute, 1)}
	c := &Cluster{peers: map[uint64]*peer{2: storing, 3: {}}}
	c.receiveHeartbeats(2, []heartbeat{{Group: 1}})
	c.receiveHeartbeats(3, []heartbeat{{Group: 0}}) // a broker
	c.receiveHeartbeats(4, []heartbeat{{Group: 0}})
	if storing.routes[0].coalesced.Load() {
		t.Error("one of them was taken")
	}
}
