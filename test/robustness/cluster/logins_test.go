package cluster

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// Replicas check the ordinary logins of all nodes and brokers, and the leader of control decides the rest.
func TestReplicasCheckLogins(t *testing.T) {
	t.Parallel()
	s := newIdleCluster(t, options{admitBrokers: true})
	s.addBrokers(1)
	control := s.leader(0)
	for _, n := range slices.Concat(s.nodes, s.brokers) {
		user := control.newUser(s.users[0].org)
		n.client(user.as(s.name())) // whether or not the replica has it yet

		var last *conn
		require.EventuallyOK(t, timeout, fmt.Sprint("replicas check all logins of ", n), func() error {
			const logins = 10
			before := control.replicaLogins()
			for range logins {
				last = n.client(user.as(s.name()))
			}
			checked := control.replicaLogins() - before
			return expect(checked >= logins, "they checked %d of %d", checked, logins)
		})

		control.call("PATCH", "/orgs/"+user.org+"/users/"+user.name, object{"disabled": true}, nil)
		require.OK(t, matches("DISCONNECT", last.receives("nothing")))
		_, err := n.connect(user.as(s.name()), timeout)
		require.OK(t, matches(`CONNACK.*\(refusal `, err)) // only the leader numbers refusals

		n.checkCertificateOnReplica(control)
	}
}

// checkCertificateOnReplica connects with a certificate until a replica admits it, and then revokes it.
func (n *node) checkCertificateOnReplica(control *node) {
	org, name := n.users[0].org, n.name()
	config := n.ownCertificate(org, name)
	connect := func() (*conn, error) {
		nc, err := tls.DialWithDialer(dialer(timeout), "tcp", n.mqtt, config)
		require.OK(n.t, err)
		n.t.Cleanup(func() { _ = nc.Close() })
		return greet(nc, &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: n.name()}, timeout)
	}
	var last *conn
	before := control.replicaLogins()
	require.EventuallyOK(n.t, timeout, fmt.Sprint("a replica checks a certificate for ", n), func() (err error) {
		last, err = connect()
		require.OK(n.t, err)
		return expect(control.replicaLogins() > before, "the leader has checked it")
	})
	control.call("POST", "/orgs/"+org+"/revocations", object{"user": name, "reason": "key-compromise"}, nil)
	require.OK(n.t, matches("DISCONNECT", last.receives("nothing")))
	_, err := connect()
	require.OK(n.t, matches(`CONNACK.*\(refusal `, err))
}

// replicaLogins returns how many logins replicas have checked since the leader of control was elected.
func (n *node) replicaLogins() int { return n.metric("keepmq_cluster_replica_logins_total") }

// metric returns the value of a metric without labels.
func (n *node) metric(name string) int {
	req, err := http.NewRequestWithContext(n.t.Context(), "GET", "https://"+n.https+"/metrics", nil)
	require.OK(n.t, err)
	req.Header.Set("Authorization", "Bearer "+n.token)
	res, err := web(n.tls).Do(req)
	require.OK(n.t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.OK(n.t, err)
	_, text, _ := strings.Cut(string(body), "\n"+name+" ")
	var value float64
	_, err = fmt.Sscan(text, &value)
	require.OK(n.t, expect(err == nil, "no %s in: %.300s", name, body))
	return int(value)
}
