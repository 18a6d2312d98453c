package cluster

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/balancer"
)

// maxProbe is well below the wait for an election, which a probe must not share.
const maxProbe = time.Second

func TestBehindALoadBalancer(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{config: fmt.Sprintf("https: {mqtt: true}\nproxy: {trusted: [%s]}", balancer.Address)})
	control := s.leader(0)
	others := s.except(control)
	follower := others[0]

	s.clientOf(balancer.HAProxy(t, "send-proxy-v2", follower.ports())).CheckAddresses(t)
	s.clientOf(balancer.Nginx(t, balancer.Ports{MQTT: follower.https, HTTPS: follower.https})).CheckAddresses(t)
	s.clientOf(balancer.HAProxy(t, "send-proxy", control.ports())).CheckAddresses(t)
	follower.checkDevice()

	s.checkMinorityIsNotReady(follower)
	control = s.leader(0)
	s.checkProbesWhileFrozen(control)
	s.except(control)[0].checkProbesWhileStopping()
}

func (n *node) ports() balancer.Ports { return balancer.Ports{MQTT: n.mqtt, HTTPS: n.https} }

func (s *site) clientOf(ports balancer.Ports) balancer.Client {
	return balancer.Client{From: clientAddress, To: ports, TLS: s.tls, Initial: s.initial, Token: s.token}
}

// askProbe returns the status and the body of /healthz or /readyz, which must come quickly.
func (n *node) askProbe(path string) string {
	n.t.Helper()
	began := time.Now()
	answer, err := n.clientOf(n.ports()).Request(http.MethodGet, path, "")
	require.OK(n.t, err)
	if took := time.Since(began); took > maxProbe && !*untimed {
		n.t.Errorf("%v answered %s after %v; the limit is %v", n, path, took, maxProbe)
	}
	return answer
}

// checkMinorityIsNotReady cuts a node off, and checks that it says so and that HAProxy avoids it.
func (s *site) checkMinorityIsNotReady(n *node) {
	others := s.except(n)
	client := s.clientOf(balancer.HAProxy(s.t, "send-proxy-v2", n.ports(), others[0].ports(), others[1].ports()))
	for _, other := range others {
		s.proxy.cut(n, other)
		s.proxy.cut(other, n)
	}
	defer s.proxy.heal()
	require.EventuallyOK(s.t, timeout, "the minority says why it is not ready", func() error { return matches("^503 .*no majority", n.askProbe("/readyz")) })
	require.OK(s.t, matches("^200 ok", n.askProbe("/healthz")))
	for _, other := range others {
		require.EventuallyOK(s.t, timeout, "the majority is ready", func() error { return matches("^200 ready", other.askProbe("/readyz")) })
	}
	require.EventuallyOK(s.t, timeout, "HAProxy avoids the minority", func() error {
		for i := range 2 * len(s.nodes) { // they stay connected, so that each node gets its turn
			nc, err := client.ConnectApplication(fmt.Sprint("balanced", i))
			if err != nil {
				return err
			}
			defer nc.Close()
		}
		return nil
	})
}

// checkProbesWhileFrozen asks the other nodes all the time, from the freeze of control until its successor answers.
func (s *site) checkProbesWhileFrozen(control *node) {
	others := s.except(control)
	control.freeze()
	elected := make(chan error, 1)
	go func() {
		elected <- require.Retry(timeout, func() error { return others[0].do(s.token, "GET", "/orgs", nil, nil) })
	}()
	for ; len(elected) == 0; time.Sleep(50 * time.Millisecond) {
		for _, n := range others {
			require.OK(s.t, matches("^200 ok", n.askProbe("/healthz")))
			require.OK(s.t, matches("^200 ready", n.askProbe("/readyz")))
		}
	}
	require.OK(s.t, <-elected)
	for _, n := range others {
		require.EventuallyOK(s.t, timeout, "the others are ready", func() error { return matches("^200 ready", n.askProbe("/readyz")) })
	}
}

// checkProbesWhileStopping keeps a node from exiting with a message whose body does not come.
func (n *node) checkProbesWhileStopping() {
	var nc net.Conn
	require.EventuallyOK(n.t, timeout, "the node waits for a message's body", func() (err error) {
		nc, err = n.beginMessage(n.mqtt)
		return err
	})
	defer nc.Close()

	n.signal(syscall.SIGTERM)
	// If the node leads control, a connection that arrives just as it resigns is closed.
	n.awaitProbe("/readyz", "^503 .*stopping")
	n.awaitProbe("/healthz", "^200 ok")
}

func (n *node) awaitProbe(path, want string) {
	n.t.Helper()
	require.EventuallyOK(n.t, timeout, "a node that stops answers "+path, func() error {
		answer, err := n.clientOf(n.ports()).Request(http.MethodGet, path, "")
		if err != nil {
			return err
		}
		return matches(want, answer)
	})
}

// beginMessage sends the header of an event over HTTPS, and returns when the node asks for its body.
func (n *node) beginMessage(address string) (net.Conn, error) {
	nc, err := tls.DialWithDialer(dialer(timeout), "tcp", address, n.tls)
	if err != nil {
		return nil, err
	}
	_ = nc.SetDeadline(time.Now().Add(timeout))
	device, application := n.initial.Device, n.initial.Application
	credentials := base64.StdEncoding.EncodeToString([]byte(application.Key + ":" + application.Token))
	_, _ = fmt.Fprintf(nc, "POST /api/v0002/application/types/%s/devices/%s/events/slow HTTP/1.1\r\n"+
		"Host: localhost\r\nAuthorization: Basic %s\r\nContent-Type: application/json\r\n"+
		"Content-Length: 2\r\nExpect: 100-continue\r\n\r\n", device.Type, device.ID, credentials)
	status, err := bufio.NewReader(nc).ReadString('\n') // also fails if the header was not sent
	if err == nil {
		err = matches("^HTTP/1.1 100 ", status)
	}
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	return nc, nil
}
