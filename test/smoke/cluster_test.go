package smoke

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// nodeArguments give a node an address for the other nodes.
func nodeArguments(t *testing.T) []string {
	address := fmt.Sprint("127.0.0.1:", server.FreePort(t))
	return []string{"--cluster-listen", address, "--cluster-address", address}
}

// join starts a node with an invitation from d's server, and returns the installation as seen through the new node.
func join(t *testing.T, d *fixture.Installation) *fixture.Installation {
	t.Helper()
	var invitation struct{ Address, Code string }
	d.Await("the first node invites another", func() bool {
		out, err := d.Command("cluster", "invite", "--json", "--data", d.Dir).Output()
		return err == nil && json.Unmarshal(out, &invitation) == nil
	})
	node := *d
	node.Dir = filepath.Join(t.TempDir(), "data")
	node.Args = append(nodeArguments(t), "--join", invitation.Address, "--code", invitation.Code)
	node.Start()
	return &node
}

// awaitHealthy waits until the cluster has three nodes and reports no problem.
func awaitHealthy(d *fixture.Installation) {
	d.T.Helper()
	d.Await("three nodes are healthy", func() bool {
		var status health.Cluster
		err := d.API.Do(http.MethodGet, "/cluster", nil, &status)
		return err == nil && len(status.Nodes) == 3 && len(status.Problems) == 0
	})
}

// A server becomes a cluster of three, which keeps its data when the first node is killed.
func TestThreeNodes(t *testing.T) {
	first := fixture.NewFleet(t, nodeArguments(t)...)
	first.LeaveIdle()
	first.Send(`{"celsius":4}`)
	first.Server.Stop()
	first.Keepmq("when it starts", "cluster", "init", "--groups", "1", "--data", first.Dir)
	first.Start()
	second := join(t, first)
	third := join(t, first)
	awaitHealthy(first)

	// On a busy machine a leader may change at any time, and the node then refuses a message or drops the connection.
	acknowledged := 0
	second.Await("the cluster acknowledges 20 messages", func() bool {
		acknowledged += second.Publish(20 - acknowledged)
		return acknowledged == 20
	})

	first.Server.Kill()
	third.Await("the other two have the messages", func() bool {
		var queues struct{ Items []fixture.QueueState }
		err := third.API.Do(http.MethodGet, "/orgs/plain1/queues", nil, &queues)
		return err == nil && len(queues.Items) > 0 && queues.Items[0].Messages >= acknowledged
	})
	hasReadings(third, 4)
	third.Await("they acknowledge another", func() bool { return third.Publish(1) == 1 })
}
