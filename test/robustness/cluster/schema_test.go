package cluster

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A schema that is set through one node is enforced on the others.
func TestEventSchemaAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	control := s.leader(0)
	others := s.except(control)
	const org = "/orgs/strict"
	control.call("POST", "/orgs", object{"id": "strict", "profile": "plain"}, nil)
	control.call("POST", org+"/types", object{"id": "meter", "mapping": object{"events": []string{"site/{device}/data"}}}, nil)
	device := others[0].client(control.newUser("strict").as("device"))
	require.OK(t, device.publish("site/m1/data", `{}`, false))

	others[1].call("PUT", org+"/types/meter/schema", object{"schema": `{"required": ["kwh"]}`, "on_invalid": "refuse"}, nil)
	require.Eventually(t, timeout, "an invalid event is refused", func() bool {
		return device.publish("site/m1/data", `{}`, false) != nil
	})
	require.OK(t, device.publish("site/m1/data", `{"kwh":1}`, false))

	// So is its removal by a configuration file, whose dry runs must reach no replica.
	file := s.file("fleet.yaml", `types: [{id: meter, mapping: {events: ["site/{device}/data"]}}, {id: pump, limits: {client.queue: 5}}]`)
	require.OK(t, matches("Changes made: 3", others[1].keepmq("apply", "-f", file, "--org", "strict")))
	others[0].keepmq("diff", "-f", file, "--org", "strict")
	require.EventuallyOK(t, timeout, "any event is accepted again", func() error { return device.publish("site/m1/data", `{}`, false) })
	s.finish()
}
