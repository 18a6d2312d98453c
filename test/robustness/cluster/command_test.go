package cluster

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// Commands that one leader has queued are delivered in order by the next, through any node.
func TestCommandsOutlastTheirLeader(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control := s.leader(0)
	others := s.except(control)
	const org = "/orgs/orders"
	control.call("POST", "/orgs", object{"id": "orders", "profile": "plain"}, nil)
	topics := object{"events": []string{"data/{device}"}, "commands": []string{"cmd/{device}/{command}"}, "replies": []string{"reply/{device}/{command}"}}
	control.call("POST", org+"/types", object{"id": "pump", "mapping": topics}, nil)
	user := control.newUser("orders")
	control.call("POST", org+"/devices", object{"type": "pump", "id": user.name}, nil)
	names := []string{"first", "second"}
	for _, name := range names {
		control.call("POST", org+"/commands", object{"devices": []string{"pump:" + user.name}, "name": name, "payload": name}, nil)
	}
	control.kill()
	s.served(others...)

	var received []string
	require.EventuallyOK(t, timeout, "the device has replied to both", func() error {
		device, err := others[0].connect(user.as("device"), timeout)
		if err != nil {
			return err
		}
		defer device.Close()
		device.send(&mqtt.Subscribe{PacketID: 2, Subscriptions: []mqtt.Subscription{{Filter: "cmd/" + user.name + "/+", QoS: 1}}})
		for len(received) < len(names) {
			p, err := next[*mqtt.Publish](device)
			if err != nil {
				return err
			}
			if len(received) == 0 || received[len(received)-1] != string(p.Payload) { // a lost connection repeats one
				received = append(received, string(p.Payload))
			}
			properties := p.Carried.Properties()
			device.send(&mqtt.Publish{Topic: []byte(properties.ResponseTopic.Or("")), Carried: p.Carried})
		}
		return device.publish("data/"+user.name, "1", false) // its acknowledgement follows the replies
	})
	require.OK(t, matches(`^\[first second\]$`, received))
	require.EventuallyOK(t, timeout, "both have succeeded", func() error {
		var list struct{ Items []struct{ Status string } }
		if err := others[1].do(others[1].token, "GET", org+"/commands", nil, &list); err != nil {
			return err
		}
		return matches(`^\[{succeeded} {succeeded}\]$`, list.Items)
	})
	control.start()
	s.finish()
}
