package remoteengine

import (
	"context"
	"errors"
	"iter"
	"net"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// onlyRetained panics at every other call.
type onlyRetained struct{ engine.Store }

func (onlyRetained) Retained(context.Context, engine.PartitionID, topic.Filter) iter.Seq2[*engine.Message, error] {
	return func(func(*engine.Message, error) bool) {}
}

func TestServeRetainedRefusesAllElse(t *testing.T) {
	near, far := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { _ = ServeRetained(t.Context(), far, onlyRetained{}) })
	conn := rpc.Open(near, nil)
	defer func() { _ = conn.Close() }()
	require.OK(t, noteLimit.Send(conn, request[quota.Limits]{Partition: "abc123"}))
	for _, call := range []rpc.Method[request[none], none]{
		"claim", "read", "list-retained", "wills", "drop-will", "drop", "requeue", "mark-unsaved", "stats", "queue-orgs", "queues",
		"inspect", "subscribers", "clear-queue", "delete-queue", "drop-oldest", "snapshot", "export", "outline", "import",
	} {
		if _, err := call.Call(t.Context(), conn, request[none]{Partition: "abc123"}); !errors.Is(err, rpc.ErrUnknownMethod) {
			t.Errorf("%s: %v", call, err)
		}
	}
	all, _ := topic.ParseFilter("#")
	for _, err := range callRetained.Call(t.Context(), conn, request[topic.Filter]{Partition: "abc123", Arg: all}) {
		t.Errorf("retained messages: %v", err)
	}
}
