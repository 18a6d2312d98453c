package brokerlink

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

func TestDirectIsSentByOneFront(t *testing.T) {
	h := NewHub(HubConfig{Broker: broker.Config{Connected: func(broker.Connect) {}}})
	defer h.stop()
	add := func(name string, m *rpc.Mux) {
		near, far := net.Pipe()
		front, conn := rpc.Open(far, m), rpc.Open(near, nil)
		t.Cleanup(func() {
			_ = front.Close() // it never fails
			_ = conn.Close()
		})
		h.peers[name] = &peer{name: name, conn: conn}
		h.clients.join(h.peers[name])
		h.clients.connected(h.peers[name], broker.Connect{Client: name})
	}
	name, err := topic.ParseName("cmd/pump")
	require.OK(t, err)
	check := func(want broker.Outcome) {
		t.Helper()
		got, err := h.SendDirect(t.Context(), broker.Direct{Topic: name})
		if got != want || err != nil {
			t.Fatalf("got %d, %v; want %d", got, err, want)
		}
	}
	add("old", nil)
	check(broker.NotSent)

	var sent atomic.Int32
	m := new(rpc.Mux)
	sendDirect.Handle(m, func(_ context.Context, m broker.Direct) (broker.Outcome, error) {
		if m.Probe {
			return broker.Subscribed, nil
		}
		sent.Add(1)
		return broker.Acknowledged, nil
	})
	add("first", m)
	add("second", m)
	check(broker.Acknowledged)
	if sent.Load() != 1 {
		t.Errorf("it was sent %d times", sent.Load())
	}
}
