package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// A persistent subscriber on any node gets a topic's messages in the order of their publisher, whatever their QoS.
func TestOrderAcrossQoSAndNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	user := s.users[0]
	for i, n := range s.nodes {
		topic := fmt.Sprint("lamp/", i)
		panel := n.client(user.resuming(fmt.Sprint("panel", i)))
		require.OK(t, panel.subscribe(topic, 1))
		button := s.nodes[(i+1)%len(s.nodes)].client(user.as("button"))
		for round := range 20 {
			const messages = 5
			for number := range messages {
				m := &mqtt.Publish{Topic: []byte(topic), Payload: fmt.Append(nil, number)}
				if (round+number)%2 == 0 {
					m.QoS, m.PacketID = 1, uint16(round*messages+number+1)
				}
				button.send(m)
			}
			for number := range messages {
				m, err := next[*mqtt.Publish](panel)
				require.OK(t, err)
				require.OK(t, expect(string(m.Payload) == fmt.Sprint(number), "round %d: received %s, want %d", round, m.Payload, number))
				if m.QoS > 0 {
					panel.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: m.PacketID})
				}
			}
		}
	}
	s.finish()
}

// A suspended member takes no share of its group, also under the next leader, and is a member again when its right is back.
func TestSuspensionOutlivesFailover(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	user, leader := s.users[0], s.leader(1)
	rest := s.except(leader)
	n := rest[0]
	worker := n.newUser(user.org)
	suspended, healthy := n.client(worker.as("suspended")), rest[1].client(user.as("healthy"))
	require.OK(t, suspended.subscribe("$share/g/jobs", 1))
	require.OK(t, healthy.subscribe("$share/g/jobs", 1))
	n.keepmq("user", "set", worker.name, "--rule", "allow receive #", "--org", user.org)
	require.Eventually(t, timeout, "the suspension", func() bool {
		return strings.Contains(n.keepmq("explain", "refusals", "--org", user.org), "the subscription is suspended")
	})

	leader.kill()
	s.served(rest...)
	boss := n.client(user.as("boss"))
	for job := range 8 {
		require.OK(t, boss.publish("jobs", fmt.Sprint(job), false))
	}
	require.OK(t, healthy.work(8))

	n.keepmq("user", "set", worker.name, "--rule", "allow read #", "--org", user.org)
	received := make(chan error, 1)
	go func() { received <- suspended.receives("after") }()
	require.Eventually(t, timeout, "a job for the former member", func() bool {
		require.OK(t, boss.publish("jobs", "after", false))
		return len(received) > 0
	})
	require.OK(t, <-received)
	leader.start()
	s.finish()
}
