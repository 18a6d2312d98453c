package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// An import that one node has started goes on through the others, also when the first is gone.
func TestImportAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	path, device := "/orgs/"+s.initial.Org+"/readings/imports", s.initial.Device.ID
	at := time.Now().Add(-time.Hour).UTC()
	first := s.nodes[0]
	var started struct{ ID string }
	first.call("POST", path, object{"devices": []string{device}, "readings": 3, "first": at, "last": at.Add(time.Minute)}, &started)
	send := func(n *node, value int) error {
		row := fmt.Sprintf("%s,%s,n,%d", at.Add(time.Duration(value)*time.Second).Format(time.RFC3339), device, value)
		return n.do(n.token, "POST", path+"/"+started.ID+"/batches", object{"csv": row}, nil)
	}
	require.OK(t, send(s.nodes[1], 1))
	s.outage("first node killed", first.kill, s.except(first)...)
	s.setNodes(s.except(first))
	for i, n := range s.nodes {
		require.EventuallyOK(t, timeout, "a batch is stored", func() error { return send(n, i+2) })
	}
	require.OK(t, matches("more than the import announced", send(s.nodes[0], 4)))
	s.nodes[1].checkReadings(`^\[\{1\} \{2\} \{3\}\]$`)
}

// Devices that are imported through one node exist on the others.
func TestDeviceImportAcrossNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	const devices = 250
	org, typ := "/orgs/"+s.initial.Org, s.initial.Device.Type
	var list []object
	for i := range devices {
		list = append(list, object{"type": typ, "id": fmt.Sprint("n", i)})
	}
	for i, want := range []string{"created", "exists"} {
		var answer struct{ Items []struct{ ID, Result string } }
		s.nodes[i+1].call("POST", org+"/device-imports", object{"devices": list}, &answer)
		if len(answer.Items) != devices {
			t.Fatalf("%d results", len(answer.Items))
		}
		for _, item := range answer.Items {
			if item.Result != want {
				t.Fatalf("%s: %s, want %s", item.ID, item.Result, want)
			}
		}
	}
}
