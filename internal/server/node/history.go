package node

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const historyFolder = "history"

// seriesOptions are those of a store of readings in control's own process.
func (n *Node) seriesOptions() tsdb.Options {
	o := n.folder.historyOptions(n.log)
	o.Quota, o.MaxChannels = n.historyQuota, n.historyChannels
	o.KeepRoom = true
	return o
}

// openHistory builds what records and watches readings.
func (n *Node) openHistory() {
	leaders := n.cluster.recordingLeaders()
	n.history = history.New(history.Config{DB: n.db, Access: n.registry.Access, Devices: n.registry.Devices, Engine: n.engine, Store: n.series, Alerts: n.alerts, Log: n.log,
		Quota:       n.historyQuota,
		MaxChannels: n.historyChannels,
		Leaders:     leaders,
		Sighted:     func(all []presence.Sighting) { n.presence.Sighted(all) },
		Observe: func(ctx context.Context, org auth.OrgID, readings []tsdb.Reading) error {
			return n.alarms.Observe(ctx, org, readings)
		}})
	n.alarms = alarm.New(alarm.Config{DB: n.db, Access: n.registry.Access, Devices: n.registry.Devices, Orgs: n.registry.Orgs, History: n.history, Engine: n.engine, Alerts: n.alerts, Log: n.log,
		RemoteHistory: leaders != nil})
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
