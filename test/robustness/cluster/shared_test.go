package cluster

import (
	"fmt"
	"testing"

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
			must(t, failing.subscribe("$share/g/"+topic, 1))
			must(t, healthy.subscribe("$share/g/"+topic, 1))
			boss := s.nodes[0].client(user.as("boss"))
			for job := range 16 {
				must(t, boss.publish(topic, fmt.Sprint(job), false))
			}
			must(t, healthy.work(8))
			if persistent {
				n.call("DELETE", "/orgs/"+user.org+"/users/"+second.name, nil, nil)
			} else {
				must(t, failing.Close())
			}
			must(t, healthy.work(8))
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
	must(t, phone.subscribe("hall/#", 1))
	must(t, phone.Close())
	meter := n.client(user.as("meter"))
	for range 3 {
		must(t, meter.publish("hall/kwh", "1", false))
	}
	must(t, expect(meter.publish("hall/kwh", "1", false) != nil, "the full queue takes a message"))
	n.keepmq("user", "disable", absent.name, "--org", user.org)
	await(t, "the meter is accepted", func() error { return meter.publish("hall/kwh", "1", false) })

	leader := s.leader(1)
	leader.kill()
	rest := s.except(leader)
	s.served(rest...)
	must(t, rest[0].client(user.as("meter")).publish("hall/kwh", "1", false))
	rest[0].keepmq("user", "enable", absent.name, "--org", user.org)
	must(t, rest[0].client(absent.resuming("phone")).receives("1"))
	leader.start()
	s.finish()
}
