package node

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/httpproxy"
)

// serveWeb passes the connections of the HTTPS port to control, wherever that runs.
// TLS ends there, so client certificates work through every node.
func (m *Member) serveWeb(ctx context.Context) {
	var conns sync.WaitGroup
	defer conns.Wait()
	context.AfterFunc(ctx, func() { m.web.Close() })
	for {
		nc, err := m.web.Accept()
		if err == nil {
			conns.Go(func() { m.forward(ctx, nc) })
		} else if errors.Is(err, net.ErrClosed) || !sleep.For(ctx, 100*time.Millisecond) { // out of files, most likely
			return
		}
	}
}

func (m *Member) forward(ctx context.Context, nc net.Conn) {
	if here := m.controlWeb.Load(); here != nil {
		here.give(nc)
		return
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	control, err := m.cluster.Dial(ctx, cluster.Control, serviceHTTPS)
	if err != nil {
		m.refuseWeb(nc, err)
		return
	}
	httpproxy.Pass(nc, control)
}

// acceptForwarded is the other end of forward.
func acceptForwarded(ctx context.Context, nc net.Conn, to *inlet) {
	client, err := httpproxy.ReadAddress(nc)
	if err != nil {
		return
	}
	ctx, closed := context.WithCancel(ctx)
	to.give(&forwarded{nc, client, closed})
	<-ctx.Done()
}

type forwarded struct {
	net.Conn
	client net.Addr
	closed func()
}

func (f *forwarded) RemoteAddr() net.Addr { return f.client }

func (f *forwarded) Close() error {
	defer f.closed()
	return f.Conn.Close()
}

// refuseWeb answers one request with the reason why control cannot be reached. The
// process itself is healthy: restarting it would not bring a majority back.
func (m *Member) refuseWeb(raw net.Conn, why error) {
	config := m.front.tlsConfig()
	config.ClientAuth, config.VerifyConnection, config.SessionTicketsDisabled = tls.NoClientCert, nil, true
	nc := tls.Server(raw, config)
	defer nc.Close()
	_ = nc.SetDeadline(time.Now().Add(helloTime))
	r, err := http.ReadRequest(bufio.NewReader(io.LimitReader(nc, 1<<20)))
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // closing with unread data would reset the connection
	if r.URL.Path == "/healthz" {
		fmt.Fprint(nc, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
		return
	}
	body := unavailable(errs.Message(why))
	fmt.Fprintf(nc, "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nRetry-After: 1\r\nContent-Type: application/problem+json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func unavailable(detail string) []byte {
	body, _ := json.Marshal(map[string]any{"status": http.StatusServiceUnavailable, "title": "Service Unavailable", "detail": detail})
	return body
}

// whileLeading holds a request until no other node can be the leader. A node that
// wakes from a freeze would otherwise accept credentials that its successor has revoked.
func whileLeading(l *cluster.Leader, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for !l.Valid() && r.URL.Path != "/healthz" {
			if !sleep.For(l.Held(), 10*time.Millisecond) {
				w.Header().Set("Content-Type", "application/problem+json")
				w.Header().Set("Retry-After", "1")
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = w.Write(unavailable("the cluster is changing its leader; try again"))
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}
