package cluster

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/cluster/placement"
	"github.com/keepmq/keepmq/internal/cluster/replica"
)

// sinceName is the file in a group's folder with its placement.Replica.Since. Without it, that is 0.
const sinceName = "since"

// A localReplica is an open replica on this node.
type localReplica struct {
	*group.Group
	since  uint64
	life   context.Context // ends when it is to stop
	stop   context.CancelFunc
	load   atomic.Pointer[replicaLoad]
	loaded atomic.Uint64 // see Leader.Loaded
}

// localStatus returns the status of this node's replica of a group, which is zero if there is none.
func (c *Cluster) localStatus(n int) (s group.Status) {
	if local := c.replicas[n].Load(); local != nil {
		s, _ = local.Status()
	}
	return s
}

// host makes, runs and deletes this node's replica of a group as the roster says, until ctx ends.
func (c *Cluster) host(ctx context.Context, n int) {
	for {
		if local := c.replicas[n].Load(); local != nil {
			c.runReplica(ctx, n, local)
		}
		if ctx.Err() != nil || c.life.Err() != nil {
			return
		}
		changed := c.roster.changed.wait()
		if err := c.followPlacement(n); err != nil {
			c.cfg.Log.Error("cannot make or delete a replica; retrying", "group", n, "err", err)
			sleep.For(ctx, time.Second)
		} else if c.replicas[n].Load() == nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// runReplica runs a replica until ctx ends or the roster no longer has it, and closes it.
func (c *Cluster) runReplica(ctx context.Context, n int, local *localReplica) {
	defer local.stop()
	c.tasks.Go(func() {
		defer local.stop()
		for {
			changed := c.roster.changed.wait()
			if assigned := c.roster.get().replicaOn(n, c.id); assigned == nil || assigned.Since != local.since {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})
	if err := local.Run(local.life); err != nil {
		c.stop(unusable(n, err))
	}
	c.replicas[n].Store(nil)
}

// followPlacement opens the replica that the roster gives this node, or deletes one that it does not.
func (c *Cluster) followPlacement(n int) error {
	r := c.roster.get()
	assigned := r.replicaOn(n, c.id)
	switch {
	case !r.placed() || r.byID(c.id).ID == 0:
		return nil // the folder of a removed node is left to its operator
	case assigned == nil && r.Promotion.Pending:
		return nil // until the chosen replica has proved usable
	case assigned == nil:
		return os.RemoveAll(groupDir(c.cfg.Dir, n))
	case !c.hasFolder(n, *assigned):
		if err := makeFolder(groupDir(c.cfg.Dir, n), *assigned, r.Placement[n].Founders); err != nil {
			return err
		}
	}
	return c.openReplica(n, assigned.Since)
}

func (c *Cluster) hasFolder(n int, assigned placement.Replica) bool {
	return isFolderOf(groupDir(c.cfg.Dir, n), assigned)
}

// isFolderOf reports false if dir is missing or belongs to an earlier replica. In doubt it reports
// true, because opening a folder does less harm than replacing it.
func isFolderOf(dir string, assigned placement.Replica) bool {
	text, err := os.ReadFile(filepath.Join(dir, sinceName))
	if errors.Is(err, fs.ErrNotExist) {
		return assigned.Since == 0
	}
	since, err := strconv.ParseUint(string(text), 10, 64)
	return err != nil || since >= assigned.Since
}

// makeFolder makes dir the folder of a new replica. It can be repeated after a crash.
func makeFolder(dir string, assigned placement.Replica, founders []uint64) error {
	if assigned.Origin != placement.Recovered {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	var err error
	switch assigned.Origin {
	case placement.Copied:
		err = group.Create(dir, assigned.Term)
	case placement.Founded:
		err = group.Found(dir, founders, func(string) error { return nil })
	case placement.Recovered:
		err = group.Recover([]string{dir}, assigned.Node, func() error { return nil })
	}
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(dir, sinceName), strconv.AppendUint(nil, assigned.Since, 10)) // commit point
}

func (c *Cluster) openReplica(n int, since uint64) (err error) {
	c.checkFolderEpoch()
	log := c.cfg.Log.With("group", n)
	kind, _ := c.roster.get().kind(n)
	local := &localReplica{since: since}
	local.load.Store(&replicaLoad{})
	local.life, local.stop = context.WithCancel(c.life)
	local.Group, err = group.Open(group.Config{
		Node: c.id,
		Dir:  groupDir(c.cfg.Dir, n),
		Log:  log,
		Open: func(dir string) (group.Machine, error) {
			if n == Control {
				return replica.OpenControl(dir, c.cfg.StoreOptions(kind), c.roster, fileCopier{c, local.life}, log, c.storeFailed)
			}
			kv, err := replica.OpenKV(dir, c.cfg.StoreOptions(kind), log, c.storeFailed)
			if err == nil && kind == KindMessages && c.cfg.FollowMessages != nil {
				kv.Follow(c.cfg.FollowMessages)
			}
			return kv, err
		},
		Send: func(m *pb.Message) bool { return c.send(n, m) },
		SendSnapshot: func(ctx context.Context, m *pb.Message, write func(io.Writer) error) error {
			return c.sendSnapshot(ctx, n, m, write)
		},
		Lead: func(ctx context.Context, l *group.Leader) error { return c.lead(ctx, n, l) },
	})
	if err != nil {
		local.stop()
		return err
	}
	c.replicas[n].Store(local)
	return nil
}
