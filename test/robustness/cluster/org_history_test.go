package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// awaitAlarms waits until an organisation has had so many alarms of a rule, with a state.
func (n *node) awaitAlarms(org, rule, state string, want int) {
	n.t.Helper()
	require.EventuallyOK(n.t, timeout, "the alarms of "+rule+" are "+state, func() error {
		var list struct {
			Items []struct{ Rule, State string }
		}
		err := n.do(n.token, "GET", "/orgs/"+org+"/alarms?all=true&limit=1000", nil, &list)
		count := 0
		for _, a := range list.Items {
			if a.Rule == rule && a.State == state {
				count++
			}
		}
		return errors.Join(err, expect(count == want, "there are %d, not %d", count, want))
	})
}

// The leaders of an organisation's partitions record each event once, and miss no alarm.
func TestRecordingOnLeaders(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{})
	n := s.nodes[0]
	m := n.newMeters()
	org := m.user.org
	for _, count := range []string{"3", "5"} {
		m.report(n)
		n.keepmq("org", "set", org, "--partitions", count, "--partition-by", "meter/{key}/#", "--yes")
	}
	m.report(n)
	m.recorded(n, org)

	victims := []func() *node{s.worker, func() *node { return s.leader(0) }}
	for _, choose := range victims {
		leader := choose()
		m.during(s.except(leader)[0], 0, func() {
			leader.stop()
			leader.start()
			s.healthy()
		})
		m.recorded(leader, org)
	}

	for i, choose := range victims {
		victim, rule := choose(), fmt.Sprint("High", i)
		other := s.except(victim)[0]
		other.call("POST", "/orgs/"+org+"/alarm-rules", object{"name": rule, "channel": "value", "above": m.sent + 2**historyDevices - 4}, nil)
		m.report(other)
		m.report(other)
		victim.kill() // while the last of them are being recorded
		m.recorded(other, org)
		other.awaitAlarms(org, rule, "active", 3)
		victim.start()
	}
	s.balanceLeaders()
	n.call("POST", "/orgs/"+org+"/alarm-rules", object{"name": "Silent", "channel": "value", "device": "meter/7", "silent_seconds": 1}, nil)
	n.awaitAlarms(org, "Silent", "active", 1)
	m.report(n)
	place, backedUp := t.TempDir(), *m
	n.backUpTo(place)
	n.awaitAlarms(org, "Silent", "cleared", 1)

	m.report(n)
	n.keepmq("restore", "--from", place, "--org", org, "--yes")
	*m = backedUp
	m.report(n)
	m.recorded(n, org)

	alone := s.newNode()
	n.keepmq("restore", "--from", place, "--data", alone.data)
	for _, n := range s.nodes {
		n.kill()
	}
	alone.start()
	alone.ready()
	backedUp.report(alone)
	backedUp.recorded(alone, org)
}

// The leaders register mapped devices up to the type's limit, and control knows who is online.
func TestMappingsOnLeaders(t *testing.T) {
	t.Parallel()
	s := newServer(t, options{})
	n, user := s.nodes[0], s.users[0]
	n.cluster("init", "--groups", fmt.Sprint(groups))
	s.served(n)
	n.keepmq("org", "set", user.org, "--partitions", "4", "--partition-by", "meter/{key}/#", "--yes")
	n.keepmq("type", "create", "meter", "--org", user.org,
		"--events", "meter/{device}", "--presence", "meter/{device}/status", "--register", fmt.Sprint(*historyDevices))
	m := &meters{user: user}
	shows := func(path, pattern string) {
		t.Helper()
		require.EventuallyOK(t, timeout, path+" shows "+pattern, func() error {
			var answer json.RawMessage
			err := n.do(s.token, "GET", "/orgs/"+user.org+path, nil, &answer)
			return errors.Join(err, matches(pattern, string(answer)))
		})
	}
	const device, online, offline = "/devices/meter/7/connection", `"connected":true`, `"connected":false`
	for range 2 {
		c := n.client(user.as("meters"))
		report := func() {
			for range *historyDevices / 10 {
				require.OK(t, m.send(c, 10, 1))
			}
			m.recorded(n, user.org)
			shows(device, online)
		}
		report()
		report()
		require.OK(t, c.publish("meter/7/status", "offline", false))
		shows(device, offline)
		report()
		require.OK(t, c.publish("meter/surplus", "1", false))
		_ = c.Close()
		shows(device, offline)
	}
	shows("/alerts", "2 left out")
}
