package cluster

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A group is filled across a change of leader. It is large enough to reach the brokers apart from the grants,
// and a connected client on any node loses a device that leaves it.
func TestLargeGroup(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control := s.leader(0)
	others := s.except(control)
	const org, size, atOnce = "/orgs/meters", 5500, 500
	control.call("POST", "/orgs", object{"id": "meters"}, nil)
	control.call("POST", org+"/types", object{"id": "t"}, nil)
	for first := 0; first < size; first += atOnce {
		var devices []object
		for i := range atOnce {
			devices = append(devices, object{"type": "t", "id": strconv.Itoa(first + i), "metadata": object{"region": "north"}})
		}
		control.call("POST", org+"/device-imports", object{"devices": devices, "no_scram": true}, nil)
	}
	control.call("POST", org+"/groups", object{"id": "north", "where": `metadata.region = "north"`}, nil)
	control.kill()
	s.served(others...)
	require.EventuallyOK(t, timeout, "the group is filled", func() error {
		var group struct {
			State   string
			Devices int
		}
		err := others[0].do(others[0].token, "GET", org+"/groups/north", nil, &group)
		return errors.Join(err, expect(group.State == "" && group.Devices == size, "%+v", group))
	})

	var key struct{ Key, Token string }
	others[0].call("POST", org+"/apps", object{"role": "owner", "limited": true, "groups": []string{"north"}}, &key)
	for i, n := range others {
		app := n.client(account{Username: key.Key, Password: key.Token}.as(fmt.Sprint("a:meters:", i)))
		event := fmt.Sprintf("iot-2/type/t/id/%d/evt/e/fmt/json", i)
		require.OK(t, app.publish(event, "1", false))
		require.EventuallyOK(t, timeout, "the device has been seen", func() error {
			var found object
			err := n.do(n.token, "GET", fmt.Sprint(org, "/devices?limit=1&prefix=", i), nil, &found)
			return errors.Join(err, matches("last_seen", found))
		})
		n.call("PATCH", fmt.Sprint(org, "/devices/t/", i), object{"metadata": object{"region": "south"}}, nil)
		require.EventuallyOK(t, timeout, "the client has lost the device", func() error {
			return expect(app.publish(event, "2", false) != nil, "it may still publish")
		})
		require.OK(t, app.publish("iot-2/type/t/id/5000/evt/e/fmt/json", "3", false))
	}
	require.EventuallyOK(t, timeout, "the organisation, which is too large for one transaction, is deleted", func() error {
		return matches("not found", others[0].do(others[0].token, "DELETE", org, nil, nil))
	})
	control.start()
	s.finish()
}

// The limit of a gateway's token survives the leader, and reaches a gateway that is connected to any node.
func TestLimitedGatewayOnEveryNode(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control := s.leader(0)
	others := s.except(control)
	const org = "/orgs/meters"
	north := object{"region": "north"}
	control.call("POST", "/orgs", object{"id": "meters"}, nil)
	control.call("POST", org+"/types", object{"id": "t"}, nil)
	control.call("POST", org+"/types", object{"id": "hub", "class": "Gateway"}, nil)
	control.call("POST", org+"/devices", object{"type": "hub", "id": "h", "metadata": north}, nil)
	for i := range others {
		control.call("POST", org+"/devices", object{"type": "t", "id": strconv.Itoa(i), "gateway": "hub:h", "metadata": north}, nil)
	}
	control.call("POST", org+"/groups", object{"id": "north", "where": `metadata.region = "north"`}, nil)
	var invitation, customer, hub struct{ Code, Token string }
	control.call("POST", org+"/invitations", object{"email": "a@example.com", "role": "owner", "limited": true, "groups": []string{"north"}}, &invitation)
	control.call("POST", "/join", object{"code": invitation.Code, "name": "North"}, &customer)
	for range 2 { // the second deletes the limit of the first
		require.OK(t, control.do(customer.Token, "POST", org+"/devices/hub/h/token", object{}, &hub))
	}
	control.kill()
	s.served(others...)
	for i, n := range others {
		gateway := n.client(account{Username: "use-token-auth", Password: hub.Token}.as("g:meters:hub:h"))
		event := fmt.Sprintf("iot-2/type/t/id/%d/evt/e/fmt/json", i)
		require.OK(t, gateway.publish(event, "1", false))
		out := n.keepmq("device", "set", fmt.Sprint("t:", i), "--metadata", `{"region": "south"}`, "--org", "meters")
		require.OK(t, matches("Warning: gateway hub:h cannot act for", out))
		require.EventuallyOK(t, timeout, "the gateway has lost the device", func() error {
			return expect(gateway.publish(event, "2", false) != nil, "it may still publish")
		})
	}
	control.start()
	s.finish()
}

func TestRestoreOfALargeOrganisation(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control, place := s.leader(0), t.TempDir()
	const org, size, atOnce = "/orgs/meters", 1200, 400
	control.call("POST", "/orgs", object{"id": "meters"}, nil)
	control.call("POST", org+"/types", object{"id": "t"}, nil)
	for first := 0; first < size; first += atOnce {
		var devices []object
		for i := range atOnce {
			devices = append(devices, object{"type": "t", "id": strconv.Itoa(first + i)})
		}
		control.call("POST", org+"/device-imports", object{"devices": devices, "no_scram": true}, nil)
	}
	control.keepmq("backup", "key")
	control.keepmq("backup", "create", "--to", place)
	control.call("DELETE", org+"/devices/t/7", nil, nil)
	control.keepmq("restore", "--from", place, "--org", "meters", "--yes")
	others := s.except(control)
	control.kill()
	s.served(others...)
	require.EventuallyOK(t, timeout, "the next leader has the restored device", func() error {
		return others[0].do(others[0].token, "GET", org+"/devices/t/7", nil, new(object))
	})
	require.OK(t, matches(`^1200\n`, others[0].keepmq("device", "list", "--count", "--org", "meters")))
}
