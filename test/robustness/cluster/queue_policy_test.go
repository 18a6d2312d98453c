package cluster

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The owner's choices reach sessions in other nodes' partitions, and their refusals reach the owner.
func TestQueuePolicies(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{})
	user, n := s.users[0], s.nodes[0]
	s.partition(user.org)
	run := func(args ...string) string { return n.keepmq(append(args, "--org", user.org)...) }
	shows := func(pattern string, args ...string) {
		t.Helper()
		require.EventuallyOK(t, timeout, pattern, func() error { return matches(pattern, run(args...)) })
	}
	run("limit", "set", "client.queue=2")
	for i, node := range s.nodes {
		reader := node.paho(user, fmt.Sprint("forgotten", i))
		reader.wait(reader.Subscribe("+/reading", 1, nil))
		reader.Disconnect(uint(timeout.Milliseconds()))
	}
	writer := s.nodes[1].paho(user, "writer")
	for range 3 {
		writer.wait(writer.Publish("hall/reading", 1, false, "x"))
	}
	shows(`100% +2 +1 +drop_oldest .* forgotten0 +\d{4}-`, "queue", "list")

	run("limit", "set", "--user", user.name, "client.queue_full=refuse")
	require.EventuallyOK(t, timeout, "a publisher is refused", func() error {
		writer.Publish("hall/reading", 1, false, "x")
		return matches(`publish .*queue of a receiver is full.* as "forgotten`, run("explain", "refusals"))
	})
	shows(`refused .* writer +user:\S+ as forgotten`, "limit", "events")

	run("queue", "delete", "--user", user.name, "--yes")
	require.OK(t, expect(matches("forgotten", run("queue", "list")) != nil, "a session is left"))
}
