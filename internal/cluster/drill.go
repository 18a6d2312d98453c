package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/group"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/cluster/rpc"
	"github.com/keepmq/keepmq/internal/storage/pebblefs"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

const (
	drillRegion    rpc.Method[string, DrillReport] = "drill"
	readCheckpoint rpc.Stream[int, []byte]         = "read-checkpoint" // takes a group

	// drillName is the folder in Config.Dir with the copies of a drill. Open removes what a crash has left.
	drillName = "drill"
	// drillHeadroom is the disk space that a drill leaves to replication.
	drillHeadroom = 256 << 20
)

// A DrillReport is the result of a drill on the standby's data.
type DrillReport struct {
	Region   string `json:"region"`
	Node     uint64 `json:"node"` // whose master key and configuration were used
	Orgs     int64  `json:"organisations"`
	Devices  int64  `json:"devices"`
	Audit    int64  `json:"audit_entries"`
	Queued   int64  `json:"queued_messages"`
	Retained int64  `json:"retained_messages"`
	Readings int64  `json:"readings"`
	Files    int64  `json:"artifact_files"` // each matches its digest
	// Up to these times, each kind of data is complete.
	Control  time.Time `json:"control_complete,omitzero"`
	Messages time.Time `json:"messages_complete,omitzero"`
	History  time.Time `json:"history_complete,omitzero"`
	Notes    []string  `json:"notes,omitempty"` // what the drill could not check
}

// Copies opens temporary copies of the groups' states.
type Copies struct {
	Kinds []Kind // by group
	dir   string
	stage replica.Stage
	// fill makes a folder with the state of a group. It may return a log to replay on that.
	fill func(ctx context.Context, n int, dir string) (group.Stopped, error)
}

func (r *roster) kinds() []Kind {
	kinds := make([]Kind, r.allGroups())
	for n := range kinds {
		kinds[n], _ = r.kind(n)
	}
	return kinds
}

// With calls use with a copy of group n, and deletes that afterwards.
func (c Copies) With(ctx context.Context, n int, use func(*replica.Copy) error) (err error) {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	dir := groupDir(c.dir, n)
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	log, err := c.fill(ctx, n, dir)
	if err != nil {
		return err
	}
	var state *replica.Copy
	if n == Control {
		state, err = replica.OpenControlCopy(ctx, dir, c.stage)
	} else {
		state, err = replica.OpenCopy(dir)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	if err := log.Replay(state.Apply); err != nil {
		return err
	}
	return use(state)
}

// Drill checks copies of the replicas from which a standby region would take over. The
// client's node does the work if it is in that region.
func (c *Client) Drill(ctx context.Context, region string) (DrillReport, error) {
	return drillRegion.Call(ctx, c.link, region)
}

func (c *Cluster) drill(ctx context.Context, region string) (DrillReport, error) {
	if c.isBroker {
		return DrillReport{}, errNotForBrokers
	}
	v := c.view(c.roster.get())
	if err := v.checkStandby(region); err != nil {
		return DrillReport{}, err
	}
	if err := v.checkNoRollback(c.id); err != nil {
		return DrillReport{}, err
	}
	nodes, err := v.takeoverReplicas(region)
	if err != nil {
		return DrillReport{}, err
	}
	if own, _ := c.Region(); own.Name != region {
		report, err := callNode(ctx, c, nodes[Control], drillRegion, region)
		if errors.Is(err, rpc.ErrBroken) {
			return report, errs.E(errs.Unavailable, "%v stopped answering during the drill; read its log, and try again", v.byID(nodes[Control]))
		}
		return report, err
	}
	if err := c.checkEnoughNodes(v, region); err != nil {
		return DrillReport{}, err
	}
	if !c.drilling.TryLock() {
		return DrillReport{}, errs.E(errs.Conflict, "node %d is running a drill already; try again when that has ended", c.id)
	}
	defer c.drilling.Unlock()
	p := v.describePromotion(region, nodes, c.Now())
	report := DrillReport{Region: region, Node: c.id, Control: p.Control, Messages: p.Messages, History: p.History}
	copies := Copies{Kinds: v.kinds(), dir: filepath.Join(c.cfg.Dir, drillName)}
	copies.fill = func(ctx context.Context, n int, dir string) (group.Stopped, error) {
		return group.Stopped{}, c.copyReplica(ctx, n, nodes[n], dir)
	}
	err = c.cfg.Drill(ctx, copies, &report)
	err = errors.Join(err, removeDrill(c.cfg.Dir))
	if pebblefs.NoSpace(err) || sqlite.IsFull(err) {
		err = c.noRoomForDrill(drillHeadroom)
	}
	if err != nil {
		return report, errs.E(errs.Conflict, "the drill failed on node %d: %v", c.id, err)
	}
	return report, nil
}

func removeDrill(dir string) error { return os.RemoveAll(filepath.Join(dir, drillName)) }

// copyReplica makes dir a checkpoint of a node's replica of group n.
func (c *Cluster) copyReplica(ctx context.Context, n int, node uint64, dir string) error {
	if node != c.id {
		return errs.While(fmt.Sprint("copy from node ", node), c.fetchCheckpoint(ctx, n, node, dir))
	}
	local, err := c.replicaToCopy(n)
	if err != nil {
		return err
	}
	return local.Checkpoint(dir)
}

// replicaToCopy returns this node's replica of group n, if there is room for a checkpoint. A checkpoint
// consists of hard links, except for SQLite's database.
func (c *Cluster) replicaToCopy(n int) (*localReplica, error) {
	if n < 0 || n >= len(c.replicas) {
		return nil, errs.E(errs.Invalid, "there is no group %d", n)
	}
	local := c.replicas[n].Load()
	if local == nil {
		return nil, errs.E(errs.Unavailable, "group %d has moved from node %d; try again", n, c.id)
	}
	folder := os.DirFS(groupDir(c.cfg.Dir, n))
	databases, _ := fs.Glob(folder, "*/"+replica.DatabaseFile) // the pattern is valid
	var size int64
	for _, name := range databases {
		if info, err := fs.Stat(folder, name); err == nil {
			size += info.Size()
		}
	}
	return local, c.checkRoomForDrill(size)
}

func (c *Cluster) checkRoomForDrill(size int64) error {
	disk, err := vfs.Default.GetDiskUsage(c.cfg.Dir)
	if err == nil && disk.AvailBytes < uint64(size+drillHeadroom) { // not every file system can tell
		return c.noRoomForDrill(size + drillHeadroom)
	}
	return nil
}

func (c *Cluster) noRoomForDrill(size int64) error {
	return errs.E(errs.Unavailable, "node %d has no room for the drill's copies; it needs more than %d MiB of free disk space", c.id, size>>20)
}

func (c *Cluster) fetchCheckpoint(ctx context.Context, n int, node uint64, dir string) error {
	link, err := c.linkTo(ctx, node)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	var reading sync.WaitGroup
	defer reading.Wait()
	defer link.Close()
	defer r.Close()
	reading.Go(func() { _ = w.CloseWithError(c.receiveCheckpoint(ctx, link, n, w)) }) // never fails
	return group.ReadCheckpoint(dir, r)
}

func (c *Cluster) receiveCheckpoint(ctx context.Context, link *rpc.Conn, n int, w io.Writer) error {
	for chunk, err := range readCheckpoint.Call(ctx, link, n) {
		if err != nil {
			return err
		}
		if err := c.checkRoomForDrill(0); err != nil {
			return err
		}
		if _, err := w.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

// sendCheckpoint answers readCheckpoint.
func (c *Cluster) sendCheckpoint(_ context.Context, n int, send func([]byte) error) error {
	local, err := c.replicaToCopy(n)
	if err != nil {
		return err
	}
	return local.WriteCheckpoint(chunkWriter(send))
}

// A chunkWriter sends each write as one item of a stream.
type chunkWriter func([]byte) error

func (send chunkWriter) Write(b []byte) (int, error) {
	if err := send(b); err != nil {
		return 0, err
	}
	return len(b), nil
}
