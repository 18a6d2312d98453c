package node

import (
	"context"
	"errors"
	"os"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/server/selfcheck"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
)

// The stores that a process may have in its own folder.
const (
	partMessages = "message store"
	partHistory  = "history store"
)

// watchFolder has m keep its record in a data folder and, if that stores anything, watch its disk.
func watchFolder(m *selfcheck.Monitor, f *folder, stores bool) {
	m.KeepRecord(f.lock)
	if stores {
		m.WatchDisk(f.path)
	}
	m.Probe()
}

// runWatched is selfcheck.Monitor.Run for a process with the data folder f, which may be nil.
func runWatched(ctx context.Context, m *selfcheck.Monitor, f *folder, serve func(context.Context) error) error {
	if f != nil {
		defer f.keepOwner(ctx)()
	}
	return m.Run(ctx, serve)
}

func watchMessages(m *selfcheck.Monitor, e *embedded.Engine) {
	m.Watch(partMessages, func() health.Status {
		err := e.CheckHealth()
		if errors.Is(err, engine.ErrDiskFull) {
			return health.Status{Kind: health.Store, State: health.Waiting, Unready: true,
				Reason: "messages that must be stored are refused, because the disk is full", Remedy: "free some space"}
		}
		return storeStatus(partMessages, err)
	})
}

func watchHistory(m *selfcheck.Monitor, failure func() error) {
	m.Watch(partHistory, func() health.Status { return storeStatus(partHistory, failure()) })
}

// storeStatus returns the status of a store that has failed for good, unless failure is nil.
func storeStatus(part string, failure error) health.Status {
	if failure == nil {
		return health.Status{Kind: health.Store, State: health.Working}
	}
	if explained, ok := errors.AsType[*errs.Error](failure); ok && explained.Unwrap() != nil {
		failure = explained.Unwrap() // the message is meant for clients
	}
	return selfcheck.FailedStore(part, failure)
}

// watchReplicas has the member's monitor watch its replicas, which retry a failed write by themselves.
func (m *Member) watchReplicas() {
	m.health.Watch("replicas", func() health.Status {
		err := m.cluster.ReplicaProblem()
		if err == nil {
			return health.Status{Kind: health.Replicas, State: health.Working}
		}
		return health.Status{Kind: health.Replicas, State: health.Waiting,
			Reason: "a replica cannot do its work", Cause: err.Error(), Remedy: "check that node's disk, and read its log"}
	})
}

// Trouble returns the parts that need attention in the server that runs in a data folder, and whether one does.
func Trouble(data string) (reports []health.Report, running bool) {
	f := &folder{path: data}
	if !f.inUse() {
		return nil, false
	}
	record, err := os.Open(f.join("lock"))
	if err != nil {
		return nil, false
	}
	defer record.Close()
	return selfcheck.ReadRecord(record), true
}
