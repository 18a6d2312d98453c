package node

import (
	"context"
	"net"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

const (
	// serviceHistory is what the leader of a history group offers to the leader of control.
	serviceHistory = "history"
	// serviceHistoryWriters is what it offers to the leaders of message groups.
	serviceHistoryWriters = "history-writers"
	// historyScratch holds an organisation's readings while a restore divides them among the groups.
	historyScratch = historyFolder + ".new"
)

// leadHistory serves one partition of the history until ctx ends.
func (m *Member) leadHistory(ctx context.Context, l *cluster.Leader) error {
	server, err := partitioned.OpenServer(tsdb.Options{
		Dir:       m.folder.path,
		Replica:   replica.WriteKV(l.Leader),
		Partition: tsdb.Partition{Index: l.Partition, Of: m.cluster.HistoryGroups()},
		Leading:   l.Valid,
		Log:       m.log.With("group", l.Group),
	})
	if err != nil {
		return err
	}
	withdraw := l.Offer(map[string]cluster.Handler{
		serviceHistory:        func(ctx context.Context, _ uint64, nc net.Conn) { server.Serve(ctx, nc) },
		serviceHistoryWriters: func(ctx context.Context, _ uint64, nc net.Conn) { server.ServeWriters(ctx, nc) },
	})
	<-ctx.Done()
	withdraw() // control repeats its open calls with the next leader
	return server.Close()
}

// openPartitions returns the history of a cluster. old is the control group's store, which has the
// readings of an earlier release or of a single server until they are moved.
func (n *Node) openPartitions(old *tsdb.Store) (tsdb.Database, error) {
	r := n.replicas()
	c := r.member.cluster
	db, err := partitioned.Open(r.held, partitioned.Config{
		Old:        old,
		Partitions: c.HistoryGroups,
		Dial: func(ctx context.Context, partition int) (net.Conn, error) {
			return c.Dial(ctx, c.HistoryGroup(partition), serviceHistory)
		},
		Leading:     n.placed.leading,
		Stopping:    n.stopping,
		Quota:       n.historyQuota,
		MaxChannels: n.historyChannels,
		Scratch:     n.folder.join(historyScratch),
		Ring:        n.ring,
		Log:         n.log,
		Copied:      c.NoteMove,
	})
	if err != nil {
		return nil, err
	}
	db.StartMoving()
	return db, nil
}

// recordingLeaders returns nil unless n is the control of a cluster.
func (n *Node) recordingLeaders() *history.Leaders {
	db, ok := n.series.(*partitioned.Database)
	if !ok {
		return nil
	}
	return &history.Leaders{
		Store: db,
		Dial:  n.dialWorkers(serviceRecorder),
		Lend:  func(org auth.OrgID, mux *rpc.Mux) history.Lender { return n.alarms.Lend(org, mux) },
	}
}

// openRecorders returns what records the partitions of a message group on its leader.
func (m *Member) openRecorders(l *cluster.Leader) *history.Workers {
	c := m.cluster
	writers := partitioned.OpenWriters(l.Held(), partitioned.Config{
		Partitions: c.HistoryGroups,
		Leading:    l.Valid,
		Dial: func(ctx context.Context, partition int) (net.Conn, error) {
			return c.Dial(ctx, c.HistoryGroup(partition), serviceHistoryWriters)
		},
	})
	return &history.Workers{Engine: m.partitions, Writers: writers, Borrow: alarm.Borrow, Log: m.log.With("group", l.Group)}
}
