package history

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

// closeTime is how long Workers.Close lets a worker wait for control and for the history.
const closeTime = 3 * time.Second

// Workers record the partitions of one message group, on its leader. Set all exported fields before the first use.
type Workers struct {
	Engine  engine.Engine
	Writers partitioned.Writers // Close closes them
	Borrow  func(*rpc.Conn) Borrower
	Log     *slog.Logger

	host worklink.Host
}

// Serve runs one worker for control, until ctx or the link ends.
func (ws *Workers) Serve(ctx context.Context, nc net.Conn) {
	w := &worker{all: ws}
	ws.host.Serve(ctx, nc, w)
	w.polling.Wait()
}

// Close has all workers save their events with QoS 0. Call it while the engine still runs.
func (ws *Workers) Close() {
	abort := func() {
		ws.host.Disconnect()
		_ = ws.Writers.Close() // never fails
	}
	defer abort()
	defer time.AfterFunc(closeTime, abort).Stop()
	ws.host.Drain(context.Background())
}
