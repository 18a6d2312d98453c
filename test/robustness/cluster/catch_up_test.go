package cluster

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

var catchUpClients = flag.Int("clients", 40, "how many clients TestCatchUp connects")

// When the leader of control dies, the other nodes check only the clients whose rights have changed.
func TestCatchUp(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{config: "mqtt: {address: {rate: 10000, burst: 10000}}"})
	deaf, control := s.worker(), s.leader(0)
	other := s.except(deaf, control)[0]
	user := s.users[0]
	if s.leader(1) != deaf { // the sessions must outlive control
		user = s.users[1]
	}
	fleet := make([]*conn, *catchUpClients)
	for i := range fleet {
		fleet[i] = []*node{deaf, other}[i%2].client(user.as(s.name()))
	}
	revoked := control.newUser(user.org)
	missed := victims{site: s, conns: []*conn{deaf.client(revoked.as(s.name()))}}
	require.OK(t, missed.conns[0].subscribe("victim", 0))

	// One node misses a revocation, and the leader dies before it can tell it.
	deafLogs, otherLogs := deaf.watchLog(), other.watchLog()
	s.proxy.cut(deaf, control)
	s.proxy.cut(control, deaf)
	deafLogs("pauses its clients")
	control.call("PATCH", "/orgs/"+user.org+"/users/"+revoked.name, object{"disabled": true}, nil)
	killed := time.Now()
	control.kill()
	for _, c := range fleet {
		c.send(&mqtt.Publish{PacketID: 1, QoS: 1, Topic: []byte("fleet")})
	}
	missed.checkLockedOut(s.proxy.heal)
	for _, c := range fleet {
		ack, err := next[*mqtt.Ack](c)
		require.OK(t, err)
		require.OK(t, expect(ack.Code < 0x80, "PUBACK %+v", ack))
	}
	t.Logf("%d clients were served %v after the kill", len(fleet), time.Since(killed))

	v := s.newVictims(deaf, other)
	v.checkDisconnected(v.revoke(other))
	deafLogs(`caught up on changes of rights.*checks\W+1\b`)
	otherLogs(`caught up on changes of rights.*checks\W+0\b`)
}

// A leader with other settings cannot vouch for its predecessor's grants.
func TestLeaderWithOtherSettings(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{config: "mqtt: {quickstart: true}"})
	control := s.leader(0)
	s.file("keepmq.yaml", "{}")
	others := s.except(control)
	for _, n := range others {
		n.stop()
		n.start()
		s.healthy()
	}
	if s.leader(0) != control {
		t.Skip("control has moved by itself")
	}
	logs := others[0].watchLog()
	guest := others[0].client(&mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: "d:quickstart:sensor:1"})
	control.stop()
	logs("checks all its clients again.*another release or configuration")
	_, err := next[*mqtt.Connack](guest) // none comes
	require.OK(t, matches("DISCONNECT", err))
}

// watchLog returns a function that waits until the node has logged a pattern, from now on.
func (n *node) watchLog() func(pattern string) {
	from := len(n.read("log"))
	return func(pattern string) {
		n.t.Helper()
		require.EventuallyOK(n.t, timeout, fmt.Sprint(n, " logs it"), func() error { return matches(pattern, n.read("log")[from:]) })
	}
}
