package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/balancer"
)

// The manual's HAProxy closes the connections of a frozen node, and not those of a node that is stopping.
func TestHAProxyClosesOnlyFailedNodes(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{config: fmt.Sprintf("proxy: {trusted: [%s]}", balancer.Address)})
	followers := s.except(s.leader(0))
	stopping, frozen := followers[0], followers[1]
	toStopping := balancer.HAProxy(t, "send-proxy-v2", stopping.ports())
	toFrozen := balancer.HAProxy(t, "send-proxy-v2", frozen.ports())
	var request, client net.Conn
	require.EventuallyOK(t, timeout, "a node waits for a message's body", func() (err error) {
		request, err = stopping.beginMessage(toStopping.MQTT)
		return err
	})
	t.Cleanup(func() { _ = request.Close() })
	require.EventuallyOK(t, timeout, "a client connects", func() (err error) {
		client, err = s.clientOf(toFrozen).ConnectApplication("frozen")
		return err
	})
	t.Cleanup(func() { _ = client.Close() })

	stopping.signal(syscall.SIGTERM)
	require.EventuallyOK(t, timeout, "HAProxy sends the node nothing new", func() error {
		_, err := s.clientOf(toStopping).Request(http.MethodGet, "/healthz", "")
		return expect(err != nil, "it still does")
	})
	require.OK(t, matches("^404 .*stopping", stopping.askProbe("/readyz?stopping=404")))
	_, err := io.WriteString(request, "{}")
	require.OK(t, err)
	status, err := bufio.NewReader(request).ReadString('\n')
	require.OK(t, err)
	require.OK(t, matches("^HTTP/1.1 ", status))

	frozen.freeze()
	require.OK(t, client.SetDeadline(time.Now().Add(timeout)))
	if _, err := io.Copy(io.Discard, client); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the client of a frozen node stays connected")
	}
}
