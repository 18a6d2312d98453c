package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// Subscribers on every node begin to read only when a burst is over, and get all of it.
func TestBurstReachesEveryNode(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	user := s.users[0]
	for _, burst := range []struct {
		count, size int
		qos         byte
	}{{24, 400_000, 0}, {24, 400_000, 1}, {20_000, 50, 0}} {
		topic := fmt.Sprint("burst/", burst.count, "/", burst.qos)
		payload := func(n int) string { return fmt.Sprint(n, strings.Repeat("j", burst.size)) }
		var viewers []*conn
		for _, n := range s.nodes {
			c := n.client(user.as(topic + n.name()))
			require.OK(t, c.subscribe(topic, burst.qos))
			viewers = append(viewers, c)
		}
		camera := s.nodes[0].client(user.as(topic))
		for n := range burst.count {
			if burst.qos == 0 {
				camera.send(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload(n))})
			} else {
				require.OK(t, camera.publish(topic, payload(n), false))
			}
		}
		require.OK(t, camera.publish("probe", "x", false))
		for i, c := range viewers {
			for n := range burst.count {
				p, err := next[*mqtt.Publish](c)
				if err != nil || string(p.Payload) != payload(n) {
					t.Fatalf("%s: message %d is missing on node %d: %v", topic, n, i+1, err)
				}
			}
		}
	}
	s.finish()
}
