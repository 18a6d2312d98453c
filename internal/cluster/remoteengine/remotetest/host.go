// Package remotetest serves real engines over in-memory links that a test can cut.
package remotetest

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/nettest"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded/embeddedtest"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// A Host serves an engine.
type Host struct {
	engine  engine.Store
	refused atomic.Int64

	mu    sync.Mutex // guards the fields below
	up    context.Context
	cut   context.CancelFunc
	links sync.WaitGroup
}

// Open opens an empty engine in memory until the test ends.
func Open(t testing.TB) *partition.Local {
	t.Helper()
	e, err := partition.OpenLocal(context.Background(), embeddedtest.Options())
	require.OK(t, err)
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// Serve serves the store of e until the test ends.
func Serve(t testing.TB, e *partition.Local) *Host { return ServeStore(t, e.Store) }

// ServeStore serves a store until the test ends.
func ServeStore(t testing.TB, e engine.Store) *Host {
	h := &Host{engine: e}
	h.Up()
	t.Cleanup(h.Down)
	return h
}

// Away returns a host for e that is down, and a client of it.
func Away(t testing.TB, e *partition.Local) (*Host, *partition.Engine) {
	h := Serve(t, e)
	h.Down()
	return h, h.Client(t)
}

// Client returns a client that is closed when the test ends.
func (h *Host) Client(t testing.TB) *partition.Engine {
	e := remoteengine.New(h.Dial)
	t.Cleanup(func() { _ = e.Close() })
	return partition.New(e)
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
	h.links.Go(func() { _ = remoteengine.Serve(up, far, h.engine) })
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

// Recover waits until a client has found the host down, and then brings it up.
func (h *Host) Recover(t testing.TB) {
	t.Helper()
	require.Eventually(t, 8*time.Second, "a client dials", func() bool { return h.refused.Load() > 0 })
	h.Up()
}

// Run runs a service until the test ends.
func Run(t testing.TB, run func(context.Context)) {
	var wg sync.WaitGroup
	wg.Go(func() { run(t.Context()) })
	t.Cleanup(wg.Wait)
}

// Await waits until ok accepts the engine's statistics for the principal who.
func (h *Host) Await(t testing.TB, what string, who auth.Principal, ok func(engine.Stats) bool) {
	t.Helper()
	require.Eventually(t, 8*time.Second, what, func() bool {
		s, err := partition.New(h.engine).Stats(t.Context(), who)
		return err == nil && ok(s)
	})
}
