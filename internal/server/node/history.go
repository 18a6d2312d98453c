package node

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const historyFolder = "history"

// seriesOptions are those of a store of readings in control's own process.
func (n *Node) seriesOptions() tsdb.Options {
	o := n.folder.historyOptions(n.log)
	o.Quota, o.MaxChannels = n.services.HistoryQuota, n.services.HistoryChannels
	o.KeepRoom = true
	return o
}

// A keyBorrower is a history whose stores are in other processes.
type keyBorrower interface {
	RefreshKeys(context.Context, auth.OrgID) error
}

// followDisk sets the limits whose defaults depend on the disk, unless the configuration has them.
func (n *Node) followDisk() {
	disk, err := vfs.Default.GetDiskUsage(n.folder.path)
	if err != nil {
		return // not every file system can tell
	}
	n.config.Limits = n.config.Limits.Over(quota.ForDisk(disk.TotalBytes))
}
