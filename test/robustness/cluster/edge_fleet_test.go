package cluster

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A fleet that loses the control node between two phases goes on under the next.
func TestEdgeFleetAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	org, control := s.initial.Org, s.leader(0)
	others := s.except(control)
	through := others[0]
	shows := func(pattern string) {
		require.EventuallyOK(t, timeout, "the fleet shows "+pattern, func() error {
			out, _ := through.run("edge", "fleet", "status", "sensors", "--org", org) // it fails during the election
			return matches(pattern, out)
		})
	}
	through.startAgent("first", through.https, through.mqtt)
	through.startAgent("second", through.https, through.mqtt)
	through.keepmq("edge", "fleet", "apply", "sensors", s.file("t.yaml", "host: false # ${device.id}"), "--type", "sensor", "--soak", "1h", "--org", org)
	shows("1 watching, 1 waiting")
	s.outage("control node killed", control.kill, others...)
	s.setNodes(others)
	through.keepmq("edge", "fleet", "apply", "sensors", "--soak", "0s", "--org", org)
	shows("(?s)State: +done.*2 healthy")
}
