package cluster

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// A hand-over ends the old token on whichever node the device uses, and its periods outlast a change of control.
func TestHandoverAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control := s.leader(0)
	others := s.except(control)
	const org, event = "/orgs/estate", "iot-2/evt/e/fmt/json"
	var device struct{ Token string }
	control.call("POST", "/orgs", object{"id": "estate"}, nil)
	control.call("POST", org+"/types", object{"id": "meter"}, nil)
	control.call("POST", org+"/devices", object{"type": "meter", "id": "m"}, &device)
	customers := []string{"ann", "bob", "cy"}
	tokens := map[string]string{}
	for _, name := range customers {
		var invitation, customer struct{ Code, Token string }
		control.call("POST", org+"/groups", object{"id": name}, nil)
		viewer := object{"email": name + "@example.com", "role": "viewer", "limited": true, "groups": []string{name}}
		control.call("POST", org+"/invitations", viewer, &invitation)
		control.call("POST", "/join", object{"code": invitation.Code, "name": name}, &customer)
		tokens[name] = customer.Token
	}
	control.keepmq("group", "add", "ann", "meter:m", "--org", "estate")
	login := func() *mqtt.Connect {
		return account{Username: "use-token-auth", Password: device.Token}.as("d:estate:meter:m")
	}
	for i, n := range others {
		old := login()
		c := n.client(old)
		require.OK(t, c.publish(event, `{"tenant": "`+customers[i]+`"}`, false))
		others[0].call("POST", org+"/devices/meter/m/handovers", object{"to": customers[i+1], "new_credentials": true}, &device)
		handedOver := time.Now()
		_, _ = next[*mqtt.Connack](c) // none comes
		s.within(maxRevocation, handedOver, "handed over: disconnected")
		for _, n := range s.nodes {
			_, err := n.connect(old, timeout)
			require.OK(t, expect(err != nil, "%v accepts the old token", n))
		}
	}
	require.OK(t, others[0].client(login()).publish(event, `{"tenant": "cy"}`, false))

	control.kill()
	s.served(others...)
	for _, name := range customers {
		require.EventuallyOK(t, timeout, name+" has her reading, and no other", func() error {
			var readings struct{ Items []struct{ Text string } }
			if err := others[1].do(tokens[name], "GET", org+"/readings?channel=tenant&device=m", nil, &readings); err != nil {
				return err
			}
			return expect(len(readings.Items) == 1 && readings.Items[0].Text == name, "she has %+v", readings.Items)
		})
	}
	control.start()
	s.finish()
}
