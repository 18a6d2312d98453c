package node

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/keepmq/keepmq/internal/base/durable"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/system"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

// recoverFile asks the next start to call RecoverCluster.
const recoverFile = "cluster.recover"

// recoverRequestLife is how long that request is valid. If the other nodes come back instead,
// a later restart must not split the cluster.
const recoverRequestLife = 15 * time.Minute

// RecoverCluster makes the stopped node of a data folder the only member of its cluster.
func RecoverCluster(data string) error {
	if err := (&folder{path: data}).checkMember(); err != nil {
		return err
	}
	info, err := os.Stat(filepath.Join(data, masterFile))
	if err == nil && !isOwnFile(info) {
		return errs.E(errs.Denied, "data folder %s: run this as the server's user, who must own the new files", data)
	}
	f, err := openFolder(data)
	if err != nil {
		return err
	}
	defer f.close()
	return cluster.Recover(f.join(clusterFolder))
}

// RequestRecovery has the running node of a data folder recover when it next starts. That is
// for containers, in which no command can run while the server is stopped.
func RequestRecovery(ctx context.Context, data string) error {
	c, err := ConnectCluster(ctx, data)
	if err != nil {
		return err
	}
	defer c.Close()
	s, err := c.Status(ctx)
	if err != nil {
		return err
	}
	answering := 0
	for _, n := range s.Nodes {
		if n.State != health.Unreachable {
			answering++
		}
	}
	if answering > 1 && s.Groups[cluster.Control].Leader != 0 {
		return errs.E(errs.Conflict, "the cluster has a majority, so it needs no recovery; to drop a lost node, run: keepmq cluster remove NODE")
	}
	if err := cluster.CheckRecover(filepath.Join(data, clusterFolder)); err != nil {
		return err
	}
	return (&folder{path: data}).write(recoverFile, nil, 0o644)
}

// recoverIfRequested carries out a request of RequestRecovery.
func recoverIfRequested(data string, log *slog.Logger) error {
	f := &folder{path: data}
	if f.lacks(recoverFile) || f.inUse() {
		return nil
	}
	request, err := os.Stat(f.join(recoverFile))
	if err != nil {
		return err
	}
	if time.Since(request.ModTime()) > recoverRequestLife {
		log.Warn("the request to recover has expired, and is ignored; if the others are still gone, run keepmq cluster recover again",
			"limit", recoverRequestLife)
	} else if err := RecoverCluster(data); err != nil {
		log.Error("cannot recover the cluster from this node", "err", err)
	} else {
		log.Warn("recovered as requested: this node is the only member of its cluster")
	}
	if err := os.Remove(f.join(recoverFile)); err != nil {
		return err
	}
	return durable.Sync(f.path) // a second recovery would drop the nodes that join now
}

// isOwnFile reports whether a file belongs to the user of this process.
func isOwnFile(info os.FileInfo) bool {
	uid, _, err := system.Owner(info)
	return err == nil && uid == os.Geteuid()
}
