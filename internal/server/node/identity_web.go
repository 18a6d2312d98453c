package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/httpproxy"
	"github.com/keepmq/keepmq/internal/cluster/rolelink"
)

// A consoleConn came through the console role, or through another node of a cluster.
type consoleConn struct {
	net.Conn
	client net.Addr // nil: it carries the requests of many clients
	closed context.CancelFunc
}

func (c *consoleConn) RemoteAddr() net.Addr { return cmp.Or(c.client, c.Conn.RemoteAddr()) }

func (c *consoleConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// giveLink hands a link to an inlet, and waits until it is closed or ctx ends.
func giveLink(ctx context.Context, to *inlet, link net.Conn, client net.Addr) {
	ctx, closed := context.WithCancel(ctx)
	defer closed()
	to.give(&consoleConn{link, client, closed})
	<-ctx.Done()
}

// offerWeb lets the console role pass on requests and raw connections.
func (id *identity) offerWeb(peer *rolelink.Peer) {
	peer.Offer(linkWeb, func(ctx context.Context, nc net.Conn) { giveLink(ctx, id.web, nc, nil) })
	peer.Offer(linkRaw, func(ctx context.Context, nc net.Conn) {
		if client, err := httpproxy.ReadAddress(nc); err == nil {
			giveLink(ctx, id.raw, nc, client)
		}
	})
}

// trustRelayedClient trusts the details about a request's client that the console role or another node has passed on.
// It does so only for requests that arrive on their links.
func (p *portTLS) trustRelayedClient(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		if _, passed := r.Context().Value(connKey{}).(*consoleConn); passed {
			r, err = httpproxy.Restore(r, p.verifyWebClient)
		}
		switch {
		case err == nil:
			next.ServeHTTP(w, r)
		case errs.CodeOf(err) == errs.Unauthenticated:
			http.Error(w, "the client certificate is not trusted", http.StatusUnauthorized)
		default:
			http.Error(w, "the client certificate cannot be checked", http.StatusServiceUnavailable)
		}
	})
}

// configureConsole sends the certificates to the console role, if that is linked. If it
// fails, the link ends, and the next one tries again.
func (id *identity) configureConsole() {
	id.configuring.Lock()
	defer id.configuring.Unlock()
	conn := id.console.Load()
	if conn == nil || conn.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), roleWait)
	defer cancel()
	certificates, err := id.tls.certificates.Export()
	names, noNames := id.ca.ClientNames()
	if err = errors.Join(err, noNames); err == nil {
		_, err = configureWeb.Call(ctx, conn, webSettings{certificates, names.Subjects()}) //nolint:staticcheck // deprecated only for the system's pool
	}
	if err != nil {
		id.log.Warn("cannot send the server certificates to the console role", "err", err)
		conn.Close()
	}
}
