package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A replaced reading, a deleted one and a converted unit hold when any node is lost right afterwards.
func TestCorrectionsOutlastTheirNode(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{})
	n := s.nodes[0]
	n.call("POST", "/orgs", object{"id": "flats1", "profile": "plain"}, nil)
	keepmq := func(args ...string) string { return n.keepmq(append(args, "--org", "flats1")...) }
	n.call("PATCH", "/orgs/flats1/recording", object{"enabled": true}, nil)
	keepmq("type", "create", "meter", "--events", "meter/{device}")
	keepmq("device", "create", "meter", "a")
	keepmq("type", "channel", "meter", "energy", "--unit", "Wh")
	start := time.Now().Add(-time.Hour).Truncate(time.Second)
	load := func(second int, flags ...string) {
		file := filepath.Join(t.TempDir(), "energy.csv")
		text := fmt.Sprintf("time,energy\n%d,1000\n%d,%d\n%d,3000\n", start.Unix(), start.Unix()+60, second, start.Unix()+120)
		require.OK(t, os.WriteFile(file, []byte(text), 0o600))
		keepmq(append([]string{"history", "import", file, "--device", "meter:a"}, flags...)...)
	}
	load(9999)
	load(2000, "--replace")
	keepmq("history", "delete", "meter:a", "energy", "--until", start.Add(time.Second).Format(time.RFC3339), "--yes")
	keepmq("type", "channel", "meter", "energy", "--unit", "kWh", "--scale", "0.001")
	for i, victim := range s.nodes {
		victim.kill()
		other := s.nodes[(i+1)%len(s.nodes)]
		require.EventuallyOK(t, timeout, "another node has the corrected readings", func() error {
			var list struct{ Items []struct{ Value float64 } }
			if err := other.do(s.token, "GET", "/orgs/flats1/readings?device=meter:a&channel=energy", nil, &list); err != nil {
				return err
			}
			return expect(fmt.Sprint(list.Items) == "[{2} {3}]", "the readings are %v", list.Items)
		})
		victim.start()
		s.healthy()
	}
}
