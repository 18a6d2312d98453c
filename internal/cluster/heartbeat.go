package cluster

import (
	"context"
	"runtime"
	"sync/atomic"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// The groups of a node send their heartbeats at the same moment. Those for one peer are coalesced into
// one notice, on the link that fetches its reports. Each group still answers for itself, so a replica
// whose disk hangs confirms no lease.
//
// While a follower lacks entries, its heartbeats and their answers take the group's own connections.
// Otherwise a leader whose entries no longer get through would keep its lease, and commit nothing.
const noteHeartbeats rpc.Notice[[]heartbeat] = "heartbeats"

// A heartbeat is Raft's MsgHeartbeat or MsgHeartbeatResp. The link says who sends it to whom.
type heartbeat struct {
	_            struct{} `cbor:",toarray"`
	Group        uint
	Response     bool
	Term, Commit uint64
	Context      []byte
}

// A heartbeatRoute chooses the connection for one group's heartbeats to one peer.
type heartbeatRoute struct {
	appended  atomic.Uint64 // the last index in the latest MsgApp for the peer
	coalesced atomic.Bool   // the peer's latest heartbeat was coalesced
}

// coalesces sees every message for the peer, and reports whether it may be coalesced.
func (r *heartbeatRoute) coalesces(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgApp:
		r.appended.Store(m.GetIndex() + uint64(len(m.Entries)))
	case pb.MsgHeartbeat:
		return m.GetCommit() >= r.appended.Load() // Commit is never beyond what the follower has confirmed
	case pb.MsgHeartbeatResp:
		return r.coalesced.Load()
	}
	return false
}

// queueHeartbeat reports false if the heartbeat is dropped.
func (p *peer) queueHeartbeat(group int, m *pb.Message) bool {
	h := heartbeat{Group: uint(group), Response: m.GetType() == pb.MsgHeartbeatResp, Term: m.GetTerm(), Commit: m.GetCommit(), Context: m.Context}
	select {
	case p.heartbeats <- h:
		return true
	default:
		return false
	}
}

// sendHeartbeats writes the queued heartbeats to link until contact is lost.
func (p *peer) sendHeartbeats(contact context.Context, link *rpc.Conn) {
	var all []heartbeat
	for {
		select {
		case <-contact.Done():
			return
		case first := <-p.heartbeats:
			all = append(all[:0], first)
		}
		runtime.Gosched() // the other groups are about to queue theirs
		for range len(p.heartbeats) {
			all = append(all, <-p.heartbeats)
		}
		if err := noteHeartbeats.Send(link, all); err != nil {
			return // the next report fails too
		}
	}
}

// receiveHeartbeats passes a storing node's heartbeats to their groups.
func (c *Cluster) receiveHeartbeats(from uint64, all []heartbeat) {
	p := c.peer(from)
	if p == nil {
		return
	}
	for _, h := range all {
		if h.Group >= uint(len(p.routes)) { // a broker has none
			continue
		}
		kind := pb.MsgHeartbeatResp
		if !h.Response {
			kind = pb.MsgHeartbeat
			p.routes[h.Group].coalesced.Store(true)
		}
		if local := c.replicas[h.Group].Load(); local != nil {
			local.Step(&pb.Message{Type: &kind, From: &from, To: new(c.id), Term: &h.Term, Commit: &h.Commit, Context: h.Context})
		}
	}
}
