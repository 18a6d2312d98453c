package node

import (
	"context"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/server/queueadmin"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// openEngine opens the message store, and builds the service for its queues.
func (n *Node) openEngine(ctx context.Context) (err error) {
	warnings, reserve := queueadmin.NewWarnings(), n.folder.reserve
	if n.placed != nil {
		n.engine = n.placed.engine
	} else {
		err = n.openOwnEngine(ctx, embedded.Options{
			Dir:      n.folder.join(messagesFolder),
			Log:      n.log,
			LimitLog: n.limitLog,
			Sealer:   n.sealer,
			Ended:    func(id engine.SessionID) { n.ownBroker.SessionEnded(id) },
			Pausing:  func(id auth.OrgID, paused bool) { n.ownBroker.Wills().Pausing(n.engine, id, paused) },
			Warn:     warnings.Add,
			Damaged:  n.folder.report,
			Aside:    n.folder.join(n.folder.found.Dir),
			MakeRoom: reserve.Release,
		})
	}
	n.queues = &queueadmin.Service{
		DB: n.db, Access: n.registry.Access, OrgLimits: n.registry.Limits, Verifier: n.registry.Verifier,
		Engine: n.engine, Alerts: n.alerts, Warnings: warnings, Limits: n.config.Limits, Log: n.log,
	}
	return err
}

func (n *Node) openOwnEngine(ctx context.Context, o embedded.Options) error {
	e, err := partition.OpenLocal(ctx, o)
	if err == nil {
		n.engine, n.ownEngine = e.Engine, e
	}
	return err
}

func (n *Node) sealer(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) {
	return n.ring.Sealer(ctx, org)
}
