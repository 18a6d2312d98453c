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
	// serviceHistory is the service that the leader of a history group offers to the leader of control.
	serviceHistory = "history"
	// serviceHistoryWriters is its service for the leaders of message groups.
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
		KeepRoom:  true,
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
func (t *controlTerm) openPartitions(old *tsdb.Store) (tsdb.Database, error) {
	c := t.member.cluster
	db, err := partitioned.Open(t.leader.Held(), partitioned.Config{
		Old:        old,
		Partitions: c.HistoryGroups,
		Dial: func(ctx context.Context, partition int) (net.Conn, error) {
			return c.Dial(ctx, c.HistoryGroup(partition), serviceHistory)
		},
		Leading:     t.leader.Valid,
		Stopping:    t.stopping,
		Quota:       t.services.HistoryQuota,
		MaxChannels: t.services.HistoryChannels,
		Scratch:     t.folder.join(historyScratch),
		Ring:        t.ring,
		Log:         t.log,
		Copied:      c.NoteMove,
	})
	if err != nil {
		return nil, err
	}
	db.StartMoving()
	return db, nil
}

func (t *controlTerm) recordingLeaders() *history.Leaders {
	return &history.Leaders{
		Store: t.series.(*partitioned.Database),
		Dial:  t.dialWorkers(serviceRecorder),
		Lend:  func(org auth.OrgID, mux *rpc.Mux) history.Lender { return t.services.Alarms.Lend(org, mux) },
	}
}

// openRecorders returns the workers that record the history of a message group's partitions on its leader.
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
