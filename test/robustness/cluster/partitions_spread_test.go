package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// Twice the nodes write half as much each, and the control group next to nothing.
func TestHistorySpreads(t *testing.T) {
	t.Parallel()
	s := newServer(t, options{})
	first := s.nodes[0]
	// In the short form, the audit entries and connections of the set-up would outweigh 1%.
	partitions, events, setUp := groups, eventsPerSecond, int64(32<<10)
	if *historyTime > 0 {
		partitions, events, setUp = 6, int(historyTime.Seconds()*eventsPerSecond), 0
	}
	first.cluster("init", "--groups", fmt.Sprint(partitions))
	s.served(first)
	m := first.newMeters()
	s.sendEvents(m, *historyDevices) // creates the channels
	var busiest []int64
	for _, size := range []int{3, 6} {
		for len(s.nodes) < size {
			s.join()
		}
		first.status("the replicas are spread", isSpread)
		before := s.written()
		s.sendEvents(m, events)
		after := s.written()
		var each []int64
		for _, n := range s.nodes {
			each = append(each, after.history[n.id]-before.history[n.id])
		}
		busiest = append(busiest, slices.Max(each))
		control := after.control - before.control
		t.Logf("%d nodes wrote %v bytes of history; the control log grew by %d", size, each, control)
		if (control-setUp)*100 >= busiest[0] { // each of three nodes logs the whole history
			t.Errorf("the control log grew by %d bytes, for %d of history", control, busiest[0])
		}
	}
	ratio := float64(busiest[1]) / float64(busiest[0])
	t.Logf("the busiest of six wrote %.2f of what the busiest of three did", ratio)
	require.OK(t, expect(ratio <= 0.6, "that is more than 0.6"))
}

// isSpread reports whether no replica moves, and all nodes have equally many of history.
func isSpread(c health.Cluster) bool {
	counts, total := map[uint64]int{}, 0
	for _, g := range c.Groups {
		if g.Leader == 0 || g.Lacks > 0 || len(g.Replicas) != len(g.Nodes) {
			return false
		}
		for _, r := range g.Replicas {
			if !r.Voter || r.Leaving || r.Lag > 0 {
				return false
			}
			if g.Kind == "history" {
				counts[r.Node]++
				total++
			}
		}
	}
	return !slices.ContainsFunc(c.Nodes, func(n health.Node) bool { return counts[n.ID]*len(c.Nodes) != total })
}

const (
	eventsPerSecond = 4000
	eventsPerBurst  = 200
)

// sendEvents sends events with ten readings at a fixed rate, and waits until the last is recorded.
func (s *site) sendEvents(m *meters, count int) {
	c := s.nodes[0].client(m.user.as("meters"))
	defer func() { _ = c.Close() }()
	pace := time.NewTicker(time.Second * eventsPerBurst / eventsPerSecond)
	defer pace.Stop()
	var topic string
	for i := range count {
		if i%eventsPerBurst == 0 {
			<-pace.C
		}
		m.sent++
		payload := fmt.Appendf(nil, `{"n":%d`, m.sent)
		for channel := range 9 {
			payload = fmt.Appendf(payload, `,"c%d":%.2f`, channel, float64(m.sent*(channel+7)%10007)/100)
		}
		topic = fmt.Sprint("meter/", m.sent%*historyDevices)
		c.send(&mqtt.Publish{Topic: []byte(topic), Payload: append(payload, '}')})
	}
	require.EventuallyOK(s.t, timeout, "the last event is recorded", func() error {
		var list struct{ Items []struct{ Value int } }
		err := s.nodes[0].do(s.token, "GET", "/orgs/"+m.user.org+"/readings?channel=n&device="+topic, nil, &list)
		return errors.Join(err, matches(fmt.Sprintf(`\{%d\}`, m.sent), list.Items))
	})
}

// logSizes are the bytes that replicas have logged.
type logSizes struct {
	history map[uint64]int64 // by node
	control int64            // on the node that has logged most
}

func (s *site) written() logSizes {
	sizes := logSizes{history: map[uint64]int64{}}
	for _, g := range s.nodes[0].status("all replicas are in step", isSpread).Groups {
		for _, r := range g.Replicas {
			switch g.Kind {
			case "history":
				sizes.history[r.Node] += r.Written
			case "control":
				sizes.control = max(sizes.control, r.Written)
			}
		}
	}
	return sizes
}
