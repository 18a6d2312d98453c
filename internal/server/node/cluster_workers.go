package node

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// What the leader of a message group offers to the leader of control: each link runs one worker for one partition.
const (
	serviceRecorder = "recorder"
	serviceRoutes   = "routes"
	serviceLatest   = "latest-events"
	serviceTwins    = "device-states"
)

// dialWorkers returns nil unless n is the control of a cluster.
func (n *Node) dialWorkers(service string) worklink.Dial {
	r := n.replicas()
	if r == nil {
		return nil
	}
	return func(ctx context.Context, org auth.OrgID, partition int) (net.Conn, error) {
		return r.member.cluster.Dial(ctx, r.member.groupOf(engine.PartitionID(org, partition)), service)
	}
}

// partitionWorkers are the workers that run during one leadership of a message group.
type partitionWorkers struct {
	leading context.Context // ends when the leadership is to be handed over
	running atomic.Int64
}

func (w *partitionWorkers) handler(serve func(context.Context, net.Conn)) cluster.Handler {
	return func(_ context.Context, _ uint64, nc net.Conn) {
		w.running.Add(1)
		defer w.running.Add(-1)
		serve(w.leading, nc)
	}
}

// awaitFinish gives the workers time to save their messages with QoS 0 before a handover, while the engine and their links still work.
func (w *partitionWorkers) awaitFinish(held context.Context) {
	const limit, poll = 2 * time.Second, 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(held, limit)
	defer cancel()
	for w.leading.Err() != nil && w.running.Load() > 0 && ctx.Err() == nil {
		sleep.For(ctx, poll)
	}
}

func (m *Member) serveRoute(ctx context.Context, nc net.Conn) {
	outlets, _, err := outletEnds(m.config)
	if err != nil {
		m.log.Error("cannot run routes on this node", "err", err)
		return
	}
	routes := route.Ends{Engine: m.partitions, Guard: outlets.Guard}
	delivery.Leader{Engine: m.partitions, Log: m.log, Importers: []delivery.Importer{routes.Import, outlets.Import}}.Serve(ctx, nc)
}

func (m *Member) serveLatest(ctx context.Context, nc net.Conn) {
	lastevent.ServeLeader(ctx, nc, m.partitions)
}

func (m *Member) twinServer() func(context.Context, net.Conn) {
	return twin.New(twin.Config{Engine: m.partitions, Log: m.log}).ServeLeader
}
