package node

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb/partitioned"
)

const historyFolder = "history"

// openHistory opens the store of readings, and builds what records and watches them.
func (n *Node) openHistory() (err error) {
	n.series, err = n.openSeries()
	n.history = history.New(history.Config{DB: n.db, Access: n.registry.Access, Devices: n.registry.Devices, Engine: n.engine, Store: n.series, Alerts: n.alerts, Log: n.log,
		Quota:       n.historyQuota,
		MaxChannels: n.historyChannels,
		Leaders:     n.recordingLeaders(),
		Sighted:     func(all []presence.Sighting) { n.presence.Sighted(all) },
		Observe: func(ctx context.Context, org auth.OrgID, readings []tsdb.Reading) error {
			return n.alarms.Observe(ctx, org, readings)
		}})
	n.alarms = alarm.New(alarm.Config{DB: n.db, Access: n.registry.Access, Devices: n.registry.Devices, Orgs: n.registry.Orgs, History: n.history, Engine: n.engine, Alerts: n.alerts, Log: n.log,
		RemoteHistory: n.replicas() != nil})
	return err
}

// typeChanged has all who read events follow a change of a device type's topics.
func (n *Node) typeChanged(ctx context.Context, c devices.TypeChange) {
	n.history.TypeChanged(ctx, c)
	n.alarms.Reload(c.Org)
	if !c.Mapped && !c.Decoder {
		return // what is left of a removed mapping goes with their next pass
	}
	n.latest.TypeChanged(ctx)
	n.twin.TypeChanged(ctx)
}

func (n *Node) openSeries() (tsdb.Database, error) {
	if p := n.peer(config.RoleHistory); p != nil {
		client := partitioned.NewRoleClient(p.Dialer(linkSeries), n.ring, n.historyQuota)
		client.MaxChannels = n.historyChannels
		return client, nil
	}
	f, dir := n.folder, n.folder.join(historyFolder)
	var replica tsdb.Replica
	if r := n.replicas(); r != nil {
		dir, replica = f.path, r.History()
	}
	s, err := tsdb.Open(tsdb.Options{Dir: dir, Replica: replica, Log: n.log, Damaged: f.report, Aside: f.join(f.found.Dir + "/" + historyFolder),
		Quota:       n.historyQuota,
		MaxChannels: n.historyChannels,
		Sealer:      func(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) { return n.ring.Sealer(ctx, org) }})
	if err != nil {
		return nil, err
	}
	if replica != nil {
		return n.openPartitions(s)
	}
	return s, nil
}

// A keyBorrower is a history whose stores are in other processes.
type keyBorrower interface {
	RefreshKeys(context.Context, auth.OrgID) error
}

// historyQuota returns the bytes that an organisation's history may take.
func (n *Node) historyQuota(ctx context.Context, org auth.OrgID) (int64, error) {
	own, err := n.registry.Limits.Limits(ctx, org, "")
	limits := own.Over(n.config.Limits.Over(quota.Defaults()))
	return limits.Get(quota.OrgHistoryBytes), err
}

// historyChannels returns how many channels an organisation may have.
func (n *Node) historyChannels(ctx context.Context, org auth.OrgID) (int64, error) {
	limits, err := n.registry.Limits.Effective(ctx, org)
	return limits.Get(quota.OrgHistoryChannels), err
}

// followDisk sets the limits whose defaults depend on the disk, unless the configuration has them.
func (n *Node) followDisk() {
	disk, err := vfs.Default.GetDiskUsage(n.folder.path)
	if err != nil {
		return // not every file system can tell
	}
	n.config.Limits = n.config.Limits.Over(quota.ForDisk(disk.TotalBytes))
}
