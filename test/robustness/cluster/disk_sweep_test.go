package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// A replicaFile is a kind of file that a replica writes.
type replicaFile struct {
	name    string
	control bool // it is in the control group, and otherwise in the group of the first user's messages
	files   func(group string) []string
	cause   func(through *node) // makes the replicas write it, besides the load
}

func stateFolders(group string) []string { return fixture.Glob(group, "state*") }

var replicaFiles = []replicaFile{
	{"log", false, func(group string) []string {
		return []string{filepath.Join(group, "log"), filepath.Join(group, "log.new")}
	}, func(*node) {}},
	{"tables", false, func(group string) []string {
		return fixture.Numbered("%06d.sst", stateFolders(group)...)
	}, (*node).tryBulk},
	{"manifest", false, func(group string) []string {
		return fixture.Numbered("MANIFEST-%06d", stateFolders(group)...)
	}, (*node).tryBulk},
	{"database", true, func(group string) []string {
		return fixture.Glob(group, "state*", "*-wal")
	}, (*node).tryChange},
}

// tryBulk is bulk during a fault.
func (n *node) tryBulk() {
	c, err := n.connect(n.users[0].as("bulk"), timeout)
	if err != nil {
		return
	}
	defer c.Close()
	for range 10 {
		if c.publish("bulk", strings.Repeat("x", 120<<10), true) != nil {
			return
		}
	}
}

func (n *node) tryChange() {
	_ = n.do(n.token, "POST", "/orgs/"+n.users[0].org+"/users", object{"name": "user-" + n.name()}, nil) // the fault may refuse it
}

func (n *node) hasExited() bool {
	select {
	case <-n.exited:
		return true
	default:
		return false
	}
}

// problemsIn returns the problems that a status lists for the node.
func (n *node) problemsIn(c health.Cluster) (found []string) {
	for _, p := range c.Problems {
		if strings.HasPrefix(p.What, fmt.Sprint(n, " (")) {
			found = append(found, p.What)
		}
	}
	return found
}

// A write or a sync of each kind of file fails on a leader and on a follower, once or until that shows.
// The cluster's status shows a fault that lasts, the node comes back with no more help than a restart after its exit, and nothing is lost.
func TestSweepOfFailingReplicas(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to trace the nodes")
	}
	t.Parallel()
	s := newCluster(t, options{})
	org := s.users[0].org
	s.nodes[0].newMeters()
	for _, kind := range replicaFiles {
		for _, calls := range []string{fixture.Writes, fixture.Syncs} {
			if kind.control && calls == fixture.Syncs {
				continue // a replica's database is synced only when the log is compacted
			}
			for _, leads := range []bool{true, false} {
				for _, once := range []bool{true, false} {
					t.Logf("%s of the %s fail; on the leader: %v; once: %v", calls, kind.name, leads, once)
					s.failReplica(kind, calls, leads, once)
					s.checkAlarm(org)
				}
			}
		}
	}
	s.finish()
}

func (s *site) failReplica(kind replicaFile, calls string, leads, once bool) {
	s.t.Helper()
	group := 1
	if kind.control {
		group = 0
	}
	n := s.leader(group)
	if !leads {
		n = s.except(n)[0]
	}
	witness := s.except(n)[0]
	fault := fixture.Inject(s.t, n.cmd.Process.Pid, calls, kind.files(filepath.Join(n.data, "cluster", fmt.Sprint(group))), once)
	require.EventuallyOK(s.t, timeout, "the fault has happened", func() error {
		kind.cause(witness)
		return expect(fault.Hit(), "no call has failed")
	})
	isBrief := kind.control && once // the node recovers from one failed write to its database, perhaps between two looks at the status
	if !isBrief {
		witness.status("the status names the node", func(c health.Cluster) bool {
			return slices.ContainsFunc(n.problemsIn(c), func(what string) bool {
				return !strings.Contains(what, "the server was started again") // that is about an earlier fault
			})
		})
	}
	fault.End()
	witness.status("the node has recovered or exited", func(c health.Cluster) bool {
		exits := slices.ContainsFunc(n.problemsIn(c), func(what string) bool { return strings.Contains(what, "so the server stops") })
		return n.hasExited() || s.isHealthy(c) && !exits
	})
	if n.hasExited() {
		require.OK(s.t, expect(n.exitCode() == 1, "%v has ended with status %d", n, n.exitCode()))
		n.start()
	}
	s.healthy()
	s.load.flows()
}

// checkAlarm checks that a too high reading raises an alarm.
func (s *site) checkAlarm(org string) {
	s.t.Helper()
	n, rule := s.nodes[0], s.name()
	above := 1000 * s.serial
	require.EventuallyOK(s.t, timeout, "the rule is made", func() error {
		return n.do(n.token, "POST", "/orgs/"+org+"/alarm-rules", object{"name": rule, "channel": "value", "above": above}, nil)
	})
	require.EventuallyOK(s.t, timeout, "the reading is taken", func() error {
		c, err := n.connect(s.users[0].as("freezer"), timeout)
		if err != nil {
			return err
		}
		defer c.Close()
		return c.publish("meter/freezer", fmt.Sprint(above+1), false)
	})
	n.awaitAlarms(org, rule, "active", 1)
}

// awaitAlert waits for an alert of the first organisation.
func (n *node) awaitAlert(rule, subject, state string) {
	n.t.Helper()
	type alert struct{ Rule, Subject, State string }
	check := func() error {
		var list struct{ Items []alert }
		if err := n.do(n.token, "GET", "/orgs/"+n.initial.Org+"/alerts", nil, &list); err != nil {
			return err
		}
		return expect(slices.Contains(list.Items, alert{rule, subject, state}), "%+v", list.Items)
	}
	if require.Retry(timeout, check) != nil { // a node counts as down only after half a minute
		require.EventuallyOK(n.t, timeout, rule+" is "+state, check)
	}
}

// A leader whose disk fills up at once costs no client its connection. It raises an alert and ends on SIGTERM.
// While it is away, that raises another.
func TestFullNodeIsToldAndStops(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount disks")
	}
	t.Parallel()
	s := newCluster(t, options{config: "mqtt: {will_grace: 1h}"})
	control := s.leader(0)
	n := s.except(control)[0]
	var free func()
	residents := s.populate()
	residents.disturb(fmt.Sprint(n, " full"), nil, func() {
		free = n.fillDisk()
		n.relieved(control)
	})
	control.awaitAlert("disk.full", fmt.Sprint("disk of ", n), "open")
	control.bulk(s.users[0], 10)
	n.stop()
	control.awaitAlert("node.down", n.String(), "open")
	control.awaitAlert("disk.full", fmt.Sprint("disk of ", n), "open")
	free()
	n.start()
	control.awaitAlert("node.down", n.String(), "resolved")
	residents.resettle(n)
	control.awaitAlert("disk.full", fmt.Sprint("disk of ", n), "resolved")
	s.finish()
}
