package node

import (
	"context"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// unreadableQueues is an engine that fails to list queues.
type unreadableQueues struct{ engine.Store }

func (unreadableQueues) EachQueue(context.Context, engine.PartitionID, func(engine.Queue)) error {
	return engine.ErrFailed
}

func TestFailedAlignmentAlertsTheOwner(t *testing.T) {
	h := startHalves(t)
	n := h.control
	alerted := func() bool {
		alerts, err := n.services.Alerts.Alerts(h.ctx, h.admin, n.first.Org.ID, "", "", 100)
		require.OK(t, err)
		return slices.ContainsFunc(alerts, func(a alert.Alert) bool { return a.Rule == "cluster.unaligned" })
	}
	require.OK(t, n.alignOrAlert(h.ctx, alignTimeout))
	if alerted() {
		t.Fatal("an aligned organisation got the alert")
	}

	failing := &Node{state: n.state, stores: n.stores, services: n.services}
	failing.engine = partition.New(unreadableQueues{n.engine.Store})
	require.OK(t, failing.alignOrAlert(h.ctx, 0))
	if !alerted() {
		t.Error("an unaligned organisation got no alert")
	}
}
