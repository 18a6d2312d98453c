package node

import (
	"context"
	"net"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

const (
	// serviceHistory is what the leader of a history group offers to the leader of control.
	serviceHistory = "history"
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
		serviceHistory: func(ctx context.Context, _ uint64, nc net.Conn) { server.Serve(ctx, nc) },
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
	})
	if err != nil {
		return nil, err
	}
	db.StartMoving()
	return db, nil
}
