package cluster

import (
	"strings"
	"testing"
	"time"
)

// Topics become devices with presence and history on any node, also after a change of control.
// One that is erased stays so.
func TestMappedDevicesAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control := s.leader(0)
	other := s.except(control)[0]
	const org = "/orgs/mapped"
	control.call("POST", "/orgs", object{"id": "mapped", "profile": "plain"}, nil)
	other.call("POST", org+"/types", object{"id": "meter", "mapping": object{"events": []string{"site/{device}/data"}}}, nil)
	user := control.newUser("mapped")
	appears := func(id string) {
		t.Helper()
		var connection struct{ Connected bool }
		var readings struct{ Items []struct{ Value float64 } }
		for deadline := time.Now().Add(2 * timeout); !connection.Connected || len(readings.Items) == 0; time.Sleep(100 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%s has %+v and %+v", id, connection, readings)
			}
			_ = other.do(s.token, "GET", org+"/devices/meter/"+id+"/connection", nil, &connection) // until it exists
			_ = other.do(s.token, "GET", org+"/readings?channel=kwh&device="+id, nil, &readings)
		}
	}
	must(t, other.client(user.as("first")).publish("site/m1/data", `{"kwh":1}`, false))
	appears("m1")
	must(t, other.client(user.as("retains")).publish("site/m1/data", `{"kwh":1}`, true))
	other.call("POST", org+"/devices/meter/m1/erase", nil, nil)

	control.kill()
	control.start()
	s.healthy()
	must(t, other.client(user.as("second")).publish("site/m2/data", `{"kwh":2}`, false))
	appears("m2")
	for _, noun := range []string{"device", "history", "retained"} {
		list := other.keepmq(noun, "list", "--org", "mapped")
		must(t, expect(!strings.Contains(list, "m1"), "the erased device is in: %s", list))
	}
	s.finish()
}
