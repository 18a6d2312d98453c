package cluster

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/keyhash"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/sharded"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

var (
	spreadTime       = flag.Duration("spread.time", 0, "how long each measurement of TestOrganisationSpreads takes; 0: a short form that measures no CPU time")
	spreadPartitions = flag.Int("spread.partitions", 6, "how many partitions its organisation has")
)

// One organisation's devices report through a broker, with QoS 1, into history and past three alarm rules.
// Twice the storing nodes do about half of the work each, and twice the events cost control no more.
func TestOrganisationSpreads(t *testing.T) {
	t.Parallel()
	timed, groupCount := *spreadTime > 0, groups
	if timed {
		groupCount = 6
	}
	s := newServer(t, options{admitBrokers: true, noProxy: true})
	first, org := s.nodes[0], s.initial.Org
	first.cluster("init", "--groups", fmt.Sprint(groupCount))
	s.served(first)
	first.keepmq("org", "set", org, "--partitions", fmt.Sprint(*spreadPartitions), "--yes")
	for _, rule := range []object{{"name": "High", "above": 5}, {"name": "Jump", "rate": 5}, {"name": "Silent", "silent_seconds": 3600}} {
		rule["channel"] = "n"
		first.call("POST", "/orgs/"+org+"/alarm-rules", rule, nil)
	}
	logins := s.registerFleet(cmp.Or(*fleetSize, 120))
	s.growTo(3)
	s.addBrokers(1)
	f := s.connectFleet(logins, s.brokers...)
	three := f.measure(*fleetRate)
	s.growTo(6)
	six := f.measure(*fleetRate)
	f.disconnect()

	s.atMost(0.6, "bytes of the busiest of six, to those of the busiest of three", slices.Max(six.bytes)/slices.Max(three.bytes))
	s.atMost(1.3, "bytes of all six, to those of all three", sumOf(six.bytes)/sumOf(three.bytes))
	if !timed {
		s.checkLeadersFollowControl()
		return
	}
	s.atMost(0.6, "CPU of the busiest of six, to that of the busiest of three", slices.Max(six.cores)/slices.Max(three.cores))
	s.atMost(1.3, "CPU of all six, to that of all three", sumOf(six.cores)/sumOf(three.cores))
	s.measureControl(logins, groupCount)
}

// atMost logs a ratio, and checks it in the long form.
func (s *site) atMost(limit float64, what string, ratio float64) {
	s.t.Helper()
	s.t.Logf("%s: %.2f", what, ratio)
	if ratio > limit && *spreadTime > 0 {
		s.t.Errorf("the limit is %.2f", limit)
	}
}

func (s *site) growTo(size int) {
	for len(s.nodes) < size {
		s.join()
	}
	s.nodes[0].status("the replicas are spread", isSpread)
	if *spreadTime > 0 {
		s.nodes[0].cluster("balance")
	}
}

// measureControl doubles the rate of those devices whose messages and history have no replica on the leader of control.
// So all that this process does for their events is the work of control.
func (s *site) measureControl(logins []deviceLogin, groupCount int) {
	partitions := *spreadPartitions + 1 // so that there are devices for every pair of a message group and a history group
	s.nodes[0].keepmq("org", "set", s.initial.Org, "--partitions", fmt.Sprint(partitions), "--yes")
	all, control := s.healthy().Groups, s.leader(0)
	logins = slices.DeleteFunc(logins, func(l deviceLogin) bool {
		key := strings.TrimPrefix(l.ClientID, "d:"+s.initial.Org+":")
		messages := (sharded.GroupOf(engine.PartitionOf(auth.OrgID(s.initial.Org), 0), groupCount) + keyhash.Of(key, partitions)) % groupCount
		readings := groupCount + keyhash.Of(key, groupCount)
		return slices.Contains(all[1+messages].Nodes, control.id) || slices.Contains(all[1+readings].Nodes, control.id)
	})
	f := s.connectFleet(logins, s.brokers...)
	half, full := f.measure(*fleetRate/2), f.measure(*fleetRate)
	require.OK(s.t, expect(s.leader(0) == control, "control has moved"))
	i := slices.Index(s.nodes, control)
	s.atMost(1.1, "CPU of control at twice the rate", full.cores[i]/half.cores[i])
	perEvent := 1e6 / (*fleetRate / 2)
	s.t.Logf("each further event costs control %.1f µs, and all storing nodes %.1f µs",
		(full.cores[i]-half.cores[i])*perEvent, (sumOf(full.cores)-sumOf(half.cores))*perEvent)
}

// nodeCosts are what each storing node has used: its share of a core, and the bytes that it has logged for one event.
type nodeCosts struct{ cores, bytes []float64 }

func sumOf(all []float64) (sum float64) {
	for _, x := range all {
		sum += x
	}
	return sum
}

// measure sends events at a rate, and waits until all are recorded.
func (f *fleet) measure(rate float64) (used nodeCosts) {
	if *spreadTime > 0 {
		f.settle(rate)
	}
	warmUp := *spreadTime / 10
	times := max(int((warmUp+*spreadTime).Seconds()*rate)/f.size+1, 3)
	before := f.loggedBytes()
	f.start(round{Channel: "n", Times: times, Rate: rate})
	time.Sleep(warmUp)
	began, acknowledged := time.Now(), f.start(round{}).Acknowledged
	for _, n := range f.nodes {
		used.cores = append(used.cores, n.processorTime().Seconds())
	}
	time.Sleep(*spreadTime)
	for i, n := range f.nodes {
		used.cores[i] = (n.processorTime().Seconds() - used.cores[i]) / time.Since(began).Seconds()
	}
	reached := float64(f.start(round{}).Acknowledged-acknowledged) / time.Since(began).Seconds()
	f.awaitAcknowledged()
	marker := "end_" + f.name() // it follows each device's events
	f.start(round{Channel: marker, Times: 1, Rate: rate})
	f.awaitRecorded(f.nodes[0], marker)
	after := f.loggedBytes()
	for _, n := range f.nodes {
		used.bytes = append(used.bytes, float64(after[n.id]-before[n.id])/float64((times+1)*f.size))
	}
	if *spreadTime > 0 {
		f.t.Logf("%d devices, %.0f events a second: cores %.3f, or %.0f µs for each event; bytes for each event %.0f",
			f.size, reached, used.cores, sumOf(used.cores)*1e6/reached, used.bytes)
		if reached < 0.97*rate {
			f.t.Error("the machine cannot keep up; lower -rate")
		}
	}
	return used
}

// settle waits until control has dealt with the devices' logins and first readings, which are no cost of an event.
func (f *fleet) settle(rate float64) {
	f.start(round{Channel: "n", Times: 1, Rate: rate})
	f.awaitAcknowledged()
	var before int64
	f.poll("the log of control is quiet", 2*time.Second, func() error {
		logged, _ := f.logBytes()
		grown := logged - before
		before = logged
		return expect(grown < 16<<10, "it has grown by %d bytes", grown)
	})
}

// loggedBytes returns what each node has written to the logs of all groups.
func (s *site) loggedBytes() map[uint64]int64 {
	byNode := map[uint64]int64{}
	for _, g := range s.healthy().Groups {
		for _, r := range g.Replicas {
			byNode[r.Node] += r.Written
		}
	}
	return byNode
}

// checkLeadersFollowControl checks that a dashboard and an alarm follow a device's events, and that its successor inherits neither
// its readings nor its alarm.
func (s *site) checkLeadersFollowControl() {
	n, org := s.nodes[0], s.initial.Org
	call := func(method, path string, in, out any) { n.call(method, "/orgs/"+org+path, in, out) }
	call("POST", "/alarm-rules", object{"name": "Warm", "channel": "celsius", "above": 20}, nil)
	link, _ := fixture.ShareTable(call)
	board := fixture.FollowLink(s.t, n.https, s.tls, link)
	for _, value := range []string{"21.5", "22.5"} {
		var made struct{ Token string }
		call("POST", "/devices", object{"type": "sensor", "id": "0"}, &made)
		c := n.client(account{Username: "use-token-auth", Password: made.Token}.as("d:" + org + ":sensor:0"))
		require.OK(s.t, c.publish("iot-2/evt/status/fmt/json", `{"celsius":`+value+`}`, false))
		board.Awaits("<b>" + value)
		n.awaitAlarms(org, "Warm", "active", 1)
		var list struct{ Items []struct{ Value float64 } }
		call("GET", "/readings?channel=celsius&device=sensor:0", nil, &list)
		require.OK(s.t, matches(`^\[\{`+value+`\}\]$`, list.Items))
		n.keepmq("device", "delete", "sensor:0", "--erase", "--yes", "--org", org)
	}
}
