package cluster

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// work acknowledges messages until it has seen that many different ones.
func (c *conn) work(count int) error {
	seen := map[string]bool{}
	for len(seen) < count {
		p, err := next[*mqtt.Publish](c)
		if err != nil {
			return fmt.Errorf("after %d of %d jobs: %w", len(seen), count, err)
		}
		seen[string(p.Payload)] = true
		c.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	}
	return nil
}

// Workers with users of their own share jobs across nodes, and get those of one that fails.
func TestWorkersOnSeveralNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	user := s.users[0]
	for i, n := range s.nodes {
		for _, persistent := range []bool{false, true} {
			topic := fmt.Sprint("jobs/", i, "/", persistent)
			second := n.newUser(user.org)
			login := second.as(topic)
			if persistent {
				login = second.resuming(topic)
			}
			failing := n.client(login)
			healthy := s.nodes[(i+1)%len(s.nodes)].client(user.as(topic))
			require.OK(t, failing.subscribe("$share/g/"+topic, 1))
			require.OK(t, healthy.subscribe("$share/g/"+topic, 1))
			boss := s.nodes[0].client(user.as("boss"))
			for job := range 16 {
				require.OK(t, boss.publish(topic, fmt.Sprint(job), false))
			}
			require.OK(t, healthy.work(8))
			if persistent {
				n.call("DELETE", "/orgs/"+user.org+"/users/"+second.name, nil, nil)
			} else {
				require.OK(t, failing.Close())
			}
			require.OK(t, healthy.work(8))
		}
	}
	s.finish()
}

// A disabled user's full queue stops nobody, also after another node has become the leader.
func TestDisabledSubscriberAfterFailover(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	user, n := s.users[0], s.nodes[0]
	n.keepmq("limit", "set", "client.queue=3", "client.queue_full=refuse", "--org", user.org)
	absent := n.newUser(user.org)
	phone := n.client(absent.resuming("phone"))
	require.OK(t, phone.subscribe("hall/#", 1))
	require.OK(t, phone.Close())
	meter := n.client(user.as("meter"))
	for range 3 {
		require.OK(t, meter.publish("hall/kwh", "1", false))
	}
	require.OK(t, expect(meter.publish("hall/kwh", "1", false) != nil, "the full queue takes a message"))
	n.keepmq("user", "disable", absent.name, "--org", user.org)
	require.EventuallyOK(t, timeout, "the meter is accepted", func() error { return meter.publish("hall/kwh", "1", false) })

	leader := s.leader(1)
	leader.kill()
	rest := s.except(leader)
	s.served(rest...)
	require.OK(t, rest[0].client(user.as("meter")).publish("hall/kwh", "1", false))
	rest[0].keepmq("user", "enable", absent.name, "--org", user.org)
	require.OK(t, rest[0].client(absent.resuming("phone")).receives("1"))
	leader.start()
	s.finish()
}
