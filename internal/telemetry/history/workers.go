package history

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

// closeTime is how long Workers.Close lets a worker wait for control and for the history.
const closeTime = 3 * time.Second

var errNoWorker = errs.E(errs.Unavailable, "the partition is changing its leader; try again")

// Workers record the partitions of one message group, on its leader. Set all exported fields before the first use.
type Workers struct {
	Engine  engine.Engine
	Writers partitioned.Writers // Close closes them
	Borrow  func(*rpc.Conn) Borrower
	Log     *slog.Logger

	mu      sync.Mutex             // guards the fields below
	running map[auth.OrgID]*worker // by engine.PartitionID
	closed  bool
}

// Serve runs one worker for control, until ctx or the link ends.
func (ws *Workers) Serve(ctx context.Context, nc net.Conn) {
	w := &worker{all: ws}
	var m rpc.Mux
	callConfigure.Handle(&m, w.configure)
	callAwait.Handle(&m, w.awaitDevices)
	worklink.Serve(ctx, nc, &m, w)
	w.polling.Wait()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	maps.DeleteFunc(ws.running, func(_ auth.OrgID, other *worker) bool { return other == w })
}

// replace makes w the worker of a partition, and waits until the one before has let go of the session.
func (ws *Workers) replace(id auth.OrgID, w *worker) error {
	ws.mu.Lock()
	if ws.closed {
		ws.mu.Unlock()
		return errNoWorker
	}
	if ws.running == nil {
		ws.running = map[auth.OrgID]*worker{}
	}
	previous := ws.running[id]
	ws.running[id] = w
	ws.mu.Unlock()
	if previous != nil {
		previous.disconnect()
		previous.finish()
	}
	return nil
}

// Close has all workers save their events with QoS 0. Call it while the engine still runs.
func (ws *Workers) Close() {
	ws.mu.Lock()
	ws.closed = true
	all := slices.Collect(maps.Values(ws.running))
	ws.mu.Unlock()
	abort := func() {
		for _, w := range all {
			w.disconnect()
		}
		_ = ws.Writers.Close() // never fails
	}
	defer abort()
	defer time.AfterFunc(closeTime, abort).Stop()
	var finishing sync.WaitGroup
	for _, w := range all {
		finishing.Go(w.finish)
	}
	finishing.Wait()
}
