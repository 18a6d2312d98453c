package node

import (
	"context"
	"net"
	"time"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/worklink"
	"github.com/keepmq/keepmq/internal/device/lastevent"
	"github.com/keepmq/keepmq/internal/device/twin"
	"github.com/keepmq/keepmq/internal/integration/route"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// The services that the leader of a message group offers to the leader of control. Each link runs one worker for one partition.
const (
	serviceRecorder = "recorder"
	serviceRoutes   = "routes"
	serviceLatest   = "latest-events"
	serviceTwins    = "device-states"
)

func (t *controlTerm) dialWorkers(service string) worklink.Dial {
	return func(ctx context.Context, org auth.OrgID, partition int) (net.Conn, error) {
		return t.member.cluster.Dial(ctx, t.member.groupOf(engine.PartitionOf(org, partition)), service)
	}
}

// workerDrainTime is how long a handover waits for workers to save their messages with QoS 0.
const workerDrainTime = 2 * time.Second

// hostWorkers adds the services that run workers during one leadership of a message group. ctx ends when the
// leadership is about to be handed over. Call drain while the engine and the links still work.
func (m *Member) hostWorkers(ctx context.Context, l *cluster.Leader, services map[string]cluster.Handler) (drain func()) {
	var host worklink.Host
	recorders := m.openRecorders(l)
	twins := twin.New(twin.Config{Engine: m.partitions, Log: m.log})
	services[serviceRecorder] = func(_ context.Context, _ uint64, nc net.Conn) { recorders.Serve(ctx, nc) }
	services[serviceTwins] = func(_ context.Context, _ uint64, nc net.Conn) { host.Serve(ctx, nc, twins.NewWorker()) }
	services[serviceLatest] = func(_ context.Context, _ uint64, nc net.Conn) { host.Serve(ctx, nc, lastevent.NewWorker(m.partitions)) }
	services[serviceRoutes] = func(_ context.Context, _ uint64, nc net.Conn) {
		ends, err := routeEnds(m.config)
		if err != nil {
			m.log.Error("cannot run routes on this node", "err", err)
			return
		}
		routes := route.Ends{Engine: m.partitions, Guard: ends.Guard}
		leader := delivery.Leader{Engine: m.partitions, Log: m.log, Importers: []delivery.Importer{routes.Import, ends.Import}}
		host.Serve(ctx, nc, leader.NewWorker())
	}
	return func() {
		recorders.Close()
		if ctx.Err() == nil {
			return // the engine has failed, and can save nothing
		}
		draining, cancel := context.WithTimeout(l.Held(), workerDrainTime)
		defer cancel()
		host.Drain(draining)
	}
}
