package cluster

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/balancer"
)

// A busyClient sends one API request after the other.
type busyClient struct {
	name      string
	transport *http.Transport
	served    atomic.Int64
}

// run reports each request that gets neither a result nor a 503 with Retry-After.
func (c *busyClient) run(ctx context.Context, s *site, address string) {
	defer c.transport.CloseIdleConnections()
	client := &http.Client{Transport: c.transport, Timeout: timeout}
	for ctx.Err() == nil {
		if err := c.ask(client, s.token, address); err != nil {
			s.t.Errorf("%s: %v", c.name, err)
			return
		}
	}
}

func (c *busyClient) ask(client *http.Client, token, address string) error {
	// Package http would repeat a request whose body it can read again, and so hide a lost one.
	body := io.NopCloser(strings.NewReader("{}"))
	request, err := http.NewRequest(http.MethodGet, "https://"+address+"/api/v1/orgs", body)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return err
	}
	if answer.StatusCode == http.StatusOK {
		c.served.Add(1)
		return nil
	}
	isRefusal := answer.StatusCode == http.StatusServiceUnavailable || answer.StatusCode == http.StatusTooManyRequests
	return expect(isRefusal && answer.Header.Get("Retry-After") != "", "%s: %s", answer.Status, text)
}

func TestEveryRequestIsAnsweredWhileTheLeaderRestarts(t *testing.T) {
	t.Parallel()
	// This is the guide's configuration. Without the delay, HAProxy still sends connections when the
	// port closes, and the kernel resets those that the node has not yet accepted.
	s := newCluster(t, options{config: fmt.Sprintf("proxy: {trusted: [%s]}\nmqtt: {drain_delay: 3s}", balancer.Address)})
	front := balancer.HAProxy(t, "send-proxy-v2", s.nodes[0].ports(), s.nodes[1].ports(), s.nodes[2].ports())
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var clients []*busyClient
	start := func(name string, transport *http.Transport) {
		transport.TLSClientConfig = s.tls.Clone()
		c := &busyClient{name: name, transport: transport}
		clients = append(clients, c)
		running.Go(func() { c.run(ctx, s, front.HTTPS) })
	}
	awaitService := func() {
		for _, c := range clients {
			before := c.served.Load()
			require.EventuallyOK(t, timeout, "a client is served", func() error { return expect(t.Failed() || c.served.Load() > before, "%s is not", c.name) })
		}
	}
	for range s.nodes { // HAProxy spreads them over the nodes
		start("keep-alive", &http.Transport{})
		start("no keep-alive", &http.Transport{DisableKeepAlives: true})
	}

	for range 3 {
		awaitService()
		leader := s.leader(0)
		leader.stop()
		leader.start()
	}
	awaitService()
}
