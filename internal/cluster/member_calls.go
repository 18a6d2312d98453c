package cluster

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
)

// callWindow is longer than the pause between two attempts of a node to reach a member that is
// away, also if its packets were dropped until now: TCP repeats a SYN after one second.
const callWindow = 1500 * time.Millisecond

// memberCalls detects that the nodes of a cluster call this address, which means that one of their members was
// here. The callers are not authenticated, so the result may only be used to prevent the founding of a cluster.
type memberCalls struct {
	began time.Time

	mu     sync.Mutex // guards the fields below
	caller string
	last   time.Time
}

func newMemberCalls() *memberCalls { return &memberCalls{began: time.Now()} }

func (m *memberCalls) note(h *tls.ClientHelloInfo) {
	if h.ServerName != tlsName {
		return
	}
	host, _, _ := net.SplitHostPort(h.Conn.RemoteAddr().String())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.caller, m.last = host, time.Now()
}

// await returns the host that called last, or "" if none has for callWindow.
func (m *memberCalls) await(ctx context.Context) string {
	sleep.For(ctx, callWindow-time.Since(m.began))
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.last) > callWindow {
		return ""
	}
	return m.caller
}

// CalledBy listens on ln for a moment, and closes it. If a running cluster has a member at
// this address, it returns the host of one of its nodes, and otherwise "".
func CalledBy(ctx context.Context, ln net.Listener) string {
	calls := newMemberCalls()
	config := &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
		calls.note(h)
		return nil, errSilent
	}}
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	serving.Go(func() {
		rpc.Accept(ctx, ln, func(nc net.Conn) { _ = tls.Server(nc, config).HandshakeContext(ctx) }) // it always fails
	})
	return calls.await(ctx)
}
