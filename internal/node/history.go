package node

import (
	"context"

	"github.com/keepmq/keepmq/internal/alarm"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/config"
	"github.com/keepmq/keepmq/internal/history"
	"github.com/keepmq/keepmq/internal/quota"
	"github.com/keepmq/keepmq/internal/series"
	"github.com/keepmq/keepmq/internal/series/remote"
)

const historyFolder = "history"

// openHistory opens the store of readings, and builds what records and watches them.
func (n *Node) openHistory() (err error) {
	n.series, err = n.openSeries()
	n.history = history.New(history.Config{DB: n.db, Registry: n.registry, Engine: n.engine, Store: n.series, Alerts: n.alerts, Log: n.log,
		Quota: n.historyQuota,
		Observe: func(ctx context.Context, org auth.OrgID, readings []series.Reading) error {
			return n.alarms.Observe(ctx, org, readings)
		}})
	n.alarms = alarm.New(alarm.Config{DB: n.db, Registry: n.registry, History: n.history, Engine: n.engine, Alerts: n.alerts, Log: n.log})
	return err
}

func (n *Node) openSeries() (series.Database, error) {
	if p := n.peer(config.RoleHistory); p != nil {
		return remote.NewClient(p.Dialer(linkSeries), n.ring, n.historyQuota), nil
	}
	f, dir := n.folder, n.folder.join(historyFolder)
	var replica series.Replica
	if r := n.replicas(); r != nil {
		dir, replica = f.path, r.History()
	}
	s, err := series.Open(series.Options{Dir: dir, Replica: replica, Log: n.log, Damaged: f.report, Aside: f.join(f.found.Dir + "/" + historyFolder),
		Quota:  n.historyQuota,
		Sealer: func(ctx context.Context, org auth.OrgID) (series.Sealer, error) { return n.ring.Sealer(ctx, org) }})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// historyQuota returns the bytes that an organisation's history may take.
func (n *Node) historyQuota(ctx context.Context, org auth.OrgID) (int64, error) {
	own, err := n.registry.Limits(ctx, org, "")
	limits := own.Over(n.config.Limits.Over(quota.Defaults()))
	return limits.Get(quota.OrgHistoryBytes), err
}
