package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/durable"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/cluster/sharded"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// keepmq cluster init only leaves a request in the data folder. The server carries it
// out, because it has the configuration and owns the files.
const (
	initFile       = "cluster.init"
	initFailedFile = "cluster.failed"       // why the last request failed
	initPoll       = 200 * time.Millisecond // how often the command checks for the result
	requestPoll    = 500 * time.Millisecond // how often a running server checks for a request
)

// ErrBecomingCluster ends Node.Run when the server must start again as a cluster.
var ErrBecomingCluster = errors.New("restarting as the first node of a cluster")

// An InitRequest asks a single server to become a cluster.
type InitRequest struct {
	Address string `json:"address"` // "": as configured, or an address of this machine
	Groups  int    `json:"groups"`
}

// RequestCluster asks the server of a data folder to become a cluster. If that server
// runs, it waits for the result and reports true. Otherwise the next start does it.
func RequestCluster(ctx context.Context, data string, r InitRequest) (done bool, err error) {
	f := &folder{path: data}
	if err := Waiting(data); err != nil {
		return false, err
	}
	if err := f.checkUsed(); err != nil {
		return false, err
	}
	if IsMember(data) {
		return false, errs.E(errs.Conflict, "data folder %s is already part of a cluster; to add a node, run: keepmq cluster invite", data)
	}
	if !f.lacks(roleMark) {
		return false, config.ErrClusterRoles
	}
	b, _ := json.Marshal(r) // plain data
	running := f.inUse()
	if err := os.RemoveAll(f.join(initFailedFile)); err != nil {
		return false, err
	}
	if err := f.write(initFile, b, 0o644); err != nil {
		return false, err
	}
	if !running {
		return false, nil
	}
	for gone := 0; gone < 25 && sleep.For(ctx, initPoll); {
		if why, err := os.ReadFile(f.join(initFailedFile)); err == nil {
			return false, errs.E(errs.Unavailable, "the server stays as it was: %s", why)
		}
		if c, err := ConnectCluster(ctx, data); err == nil {
			return true, c.Close()
		}
		gone++
		if f.inUse() {
			gone = 0
		}
	}
	if err := ctx.Err(); err != nil {
		return false, err
	}
	return false, errs.E(errs.Unavailable, "the server has stopped; read its log, and start it again")
}

// awaitInit returns ErrBecomingCluster once there is a request that can be carried out.
func (s *state) awaitInit(ctx context.Context) error {
	for sleep.For(ctx, sleep.Aligned(requestPoll)) {
		if s.folder.lacks(initFile) {
			continue
		}
		_, err := s.folder.readInit(ctx, s.config)
		if err == nil {
			return ErrBecomingCluster
		}
		s.folder.refuseInit(err, s.log)
	}
	return nil
}

func (f *folder) readInit(ctx context.Context, c config.Config) (r InitRequest, err error) {
	b, err := os.ReadFile(f.join(initFile))
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return r, err
	}
	if err := c.CheckClusterRoles(); err != nil {
		return r, err
	}
	if r.Groups < 1 || r.Groups > cluster.MaxGroups {
		return r, fmt.Errorf("a cluster has 1 to %d groups, not %d", cluster.MaxGroups, r.Groups)
	}
	asked, _ := config.NodeAddress(r.Address) // "" if there is none
	if own := c.Cluster.OwnAddress(); own != "" && asked != "" && !strings.EqualFold(own, asked) {
		return r, fmt.Errorf("--address is %s, but the server's cluster.address is %s and would replace it; give only one of them", asked, own)
	}
	c.Cluster.Address = cmp.Or(r.Address, c.Cluster.Address)
	r.Address, err = ownAddress(ctx, c, outsideHost())
	return r, err
}

func (f *folder) refuseInit(why error, log *slog.Logger) {
	log.Error("cannot create the cluster; staying a single server", "err", why)
	if err := errors.Join(os.Remove(f.join(initFile)), f.write(initFailedFile, []byte(why.Error()), 0o644)); err != nil {
		log.Error("cannot tell keepmq cluster init", "err", err)
	}
}

// InitIfRequested carries out a request of RequestCluster. If that fails, it logs why
// and leaves the folder as it was.
func InitIfRequested(ctx context.Context, c config.Config, log *slog.Logger) error {
	f := &folder{path: c.Data}
	if _, err := os.Stat(f.join(initFile)); err == nil && !IsMember(c.Data) {
		if err := c.CheckClusterRoles(); err != nil { // some stores are in other processes
			f.refuseInit(err, log)
			return nil //nolint:nilerr // the server starts as it was
		}
		n := newSingle(newNode(c, "", log))
		if err := n.openOffline(ctx); err != nil {
			return errors.Join(err, n.Close())
		}
		if err := n.foundCluster(ctx); err != nil && !IsMember(c.Data) {
			f.refuseInit(errors.Join(err, os.RemoveAll(f.join(clusterEventFile))), log)
		}
		return n.Close()
	}
	return nil
}

// foundCluster copies the stores into the groups of a new cluster.
func (s *single) foundCluster(ctx context.Context) error {
	f := s.folder
	next := f.join(clusterFolder + ".new")
	defer os.RemoveAll(next)
	r, err := f.readInit(ctx, s.config)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(next); err != nil {
		return err
	}
	if err := os.RemoveAll(f.join(clusterFolder)); err != nil {
		return err
	}
	err = cluster.Found(next, newcomer(s.config, r.Address), r.Groups, func(kind cluster.Kind, partition int, dir string) error {
		if kind == cluster.KindHistory {
			return nil // control moves the readings there once it runs, as after an upgrade
		}
		if kind == cluster.KindMessages {
			return s.own.engine.Store.CopyTo(dir, func(id engine.PartitionID) bool { return sharded.GroupOf(id, r.Groups) == partition })
		}
		if db, ok := s.db.(*sqlite.DB); ok {
			if err := db.CopyTo(filepath.Join(dir, replica.DatabaseFile)); err != nil {
				return err
			}
		}
		if err := s.series.(*tsdb.Store).CopyTo(filepath.Join(dir, replica.HistoryFolder)); err != nil {
			return err
		}
		return replica.LinkTree(f.join(artifactsFolder), filepath.Join(dir, replica.FilesFolder))
	})
	if err == nil {
		err = f.write(clusterEventFile, []byte("cluster.init"), 0o600)
	}
	if err != nil {
		return err
	}
	return os.Rename(next, f.join(clusterFolder)) // commit point
}

// finishInit removes the stores that foundCluster has copied.
func (f *folder) finishInit() error {
	if f.lacks(initFile) {
		return nil
	}
	err := durable.Sync(f.path)
	moved := []string{
		messagesFolder, historyFolder, artifactsFolder, sqliteFile, sqliteFile + "-wal", sqliteFile + "-shm",
		sqliteFile + sqlite.SumsSuffix, initFile,
	}
	for _, name := range moved {
		if err == nil {
			err = os.RemoveAll(f.join(name))
		}
	}
	return err
}
