// Package remotetest serves real engines over in-memory links that a test can cut.
package remotetest

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/engine"
	"github.com/keepmq/keepmq/internal/engine/remote"
	"github.com/keepmq/keepmq/internal/nettest"
)

// A Host serves an engine.
type Host struct {
	engine  engine.Managed
	refused atomic.Int64

	mu    sync.Mutex // guards the fields below
	up    context.Context
	cut   context.CancelFunc
	links sync.WaitGroup
}

// Serve serves e until the test ends.
func Serve(t testing.TB, e engine.Managed) *Host {
	h := &Host{engine: e}
	h.Up()
	t.Cleanup(h.Down)
	return h
}

// Client returns a client that is closed when the test ends.
func (h *Host) Client(t testing.TB) *remote.Engine {
	e := remote.New(h.Dial)
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// Dial opens a link, unless the host is down.
func (h *Host) Dial(context.Context) (net.Conn, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	up := h.up
	if up.Err() != nil {
		h.refused.Add(1)
		return nil, errors.New("the host is down")
	}
	near, far := nettest.Pipe()
	h.links.Go(func() { _ = remote.Serve(up, far, h.engine) })
	return near, nil
}

// Down cuts all links and refuses new ones.
func (h *Host) Down() {
	h.mu.Lock()
	h.cut()
	h.mu.Unlock()
	h.links.Wait()
}

// Up accepts links again after Down.
func (h *Host) Up() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.up, h.cut = context.WithCancel(context.Background())
	h.refused.Store(0)
}

// Missed reports whether a client has dialled since the host went down.
func (h *Host) Missed() bool { return h.refused.Load() > 0 }
