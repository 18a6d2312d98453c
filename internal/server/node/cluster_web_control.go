package node

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/httpproxy"
)

// acceptWeb prepares control, before it runs, for what the nodes' webPorts pass on.
func (t *controlTerm) acceptWeb() cluster.Handler {
	requests := newInlet(t.web.Addr)
	t.serveHTTPS("https from other nodes", requests)
	t.https.Handler = t.member.answerProbes(whileLeading(t.leader, t.tls.fromConsole(t.refuseAheadOfUpgrade(t.https.Handler))))
	return func(ctx context.Context, _ uint64, link net.Conn) {
		client, err := httpproxy.ReadAddress(link)
		switch {
		case err == nil:
			giveLink(ctx, t.web, link, client)
		case errors.Is(err, httpproxy.ErrRequestLink):
			t.serveRequestLink(ctx, link, requests)
		}
	}
}

func (t *controlTerm) serveRequestLink(ctx context.Context, link net.Conn, requests *inlet) {
	names, err := t.ca.ClientNames()
	if err != nil {
		t.log.Warn("cannot tell a node which client certificates to ask for", "err", err)
		return
	}
	greeting := httpproxy.Greeting{ClientNames: names.Subjects()} //nolint:staticcheck // deprecated only for the system's pool
	if httpproxy.Greet(link, greeting) != nil {
		return
	}
	// The server gets only links that are used: when it shuts down, it waits for those without a first request.
	first := make([]byte, 1)
	if _, err := io.ReadFull(link, first); err == nil {
		giveLink(ctx, requests, &replayed{link, first}, nil)
	}
}

// whileLeading holds a request until no other node can be the leader. A node that
// wakes from a freeze would otherwise accept credentials that its successor has revoked.
func whileLeading(l *cluster.Leader, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for !l.Valid() {
			if !sleep.For(l.Held(), 10*time.Millisecond) {
				httpproxy.Unavailable(w, changingLeader)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}
