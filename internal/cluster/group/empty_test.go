package group

import (
	"log/slog"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A node can get a new replica of a group that it had before. Members that missed that still take it for the old one.
func TestEmptyReplicaNeitherVotesNorObeysOldLeaders(t *testing.T) {
	dir := t.TempDir()
	require.OK(t, Create(dir, 7))
	g, err := Open(Config{Node: 1, Dir: dir, Log: slog.New(slog.DiscardHandler), Open: func(string) (Machine, error) { return &counter{}, nil }})
	require.OK(t, err)
	defer g.Close()
	for _, kind := range []pb.MessageType{pb.MsgPreVote, pb.MsgVote} {
		if g.accepts(&pb.Message{Type: &kind, Term: new(uint64(9))}) {
			t.Errorf("it answers %v", kind)
		}
	}
	for _, term := range []uint64{6, 7} {
		g.accepts(&pb.Message{Type: new(pb.MsgHeartbeat), Term: &term, Commit: new(uint64(50))})
		if s, _ := g.Status(); s.Damaged != (term == 7) || g.life.Err() != nil {
			t.Errorf("after a leader of term %d took it for a full replica: %+v", term, s)
		}
	}
}
