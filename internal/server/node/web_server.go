package node

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
)

const (
	// quietTime is how long a connection must have been idle before a stop closes it.
	quietTime = 250 * time.Millisecond
	// firstRequestTime is how long a stop waits for the first request of a connection. Package http waits as long.
	firstRequestTime = 5 * time.Second
	drainPoll        = 10 * time.Millisecond
)

// A webServer is an HTTP server that answers its busy clients when it stops.
//
// http.Server.Shutdown alone does not. It closes a connection that is idle between two requests of a busy client, and it drops
// a request that it reads afterwards, even the first of a new connection. Such a client cannot know whether its request was
// carried out. So a webServer first ends each connection with an answer that says "Connection: close".
type webServer struct {
	handler  http.Handler // may be replaced until Serve is called
	server   *http.Server
	draining atomic.Bool

	mu        sync.Mutex // guards the two maps
	listeners map[net.Listener]bool
	quietAt   map[net.Conn]time.Time // when each open connection may be closed; zero while it has a request
}

func newWebServer(h http.Handler, log *slog.Logger) *webServer {
	s := &webServer{handler: h, listeners: map[net.Listener]bool{}, quietAt: map[net.Conn]time.Time{}}
	s.server = httpsServer(http.HandlerFunc(s.serveHTTP), log)
	s.server.ConnState = s.noteState
	return s
}

func (s *webServer) serveHTTP(w http.ResponseWriter, r *http.Request) {
	if s.draining.Load() {
		w.Header().Set("Connection", "close") // HTTP/2 sends GOAWAY instead
	}
	s.handler.ServeHTTP(w, r)
}

func (s *webServer) noteState(nc net.Conn, state http.ConnState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch state {
	case http.StateNew:
		s.quietAt[nc] = time.Now().Add(firstRequestTime)
	case http.StateActive:
		s.quietAt[nc] = time.Time{}
	case http.StateIdle:
		s.quietAt[nc] = time.Now().Add(quietTime)
	case http.StateHijacked, http.StateClosed:
		delete(s.quietAt, nc)
	}
}

// Serve serves the connections of ln, and closes it. It returns nil if Shutdown or Close has ended it.
func (s *webServer) Serve(ln net.Listener) error {
	s.mu.Lock()
	s.listeners[ln] = true
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.listeners, ln)
	}()
	err := s.server.Serve(ln)
	if s.draining.Load() || errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// Shutdown accepts no more connections, and waits until the others have ended or are quiet. After an error, ctx has ended
// and requests may still be running.
func (s *webServer) Shutdown(ctx context.Context) error {
	s.draining.Store(true)
	for !s.drained() {
		if !sleep.For(ctx, drainPoll) {
			break
		}
	}
	return s.server.Shutdown(ctx)
}

// drained closes the listeners, and reports whether no further request is to be expected.
func (s *webServer) drained() bool {
	s.mu.Lock()
	listeners := slices.Collect(maps.Keys(s.listeners))
	busy := false
	for _, at := range s.quietAt {
		busy = busy || at.IsZero() || time.Now().Before(at)
	}
	s.mu.Unlock()
	for _, ln := range listeners {
		_ = ln.Close() // it may be closed already
	}
	return len(listeners) == 0 && !busy // until Serve has returned, it may add a connection
}

// Close ends all connections at once.
func (s *webServer) Close() error { return s.server.Close() }
