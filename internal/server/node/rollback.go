package node

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/store/postgres"
)

// A server cannot detect by itself that it has started from a snapshot of its disk. Its backup targets may show it,
// and so may PostgreSQL. The nodes of a cluster also check each other; see package cluster.

const (
	// stampFile holds the Unix milliseconds at which a single server with PostgreSQL last ran in the folder.
	// The database gets the same number afterwards, so its number is higher only if the folder was rolled back.
	stampFile  = "stamp"
	stampEvery = time.Minute
)

// checkRollback refuses to start a server that has gone back in time, unless its operator has accepted that.
func (n *Node) checkRollback(ctx context.Context) error {
	if err := n.recordAcceptedRollback(ctx); err != nil {
		return err
	}
	found, err := n.services.Backups.FindRollback(ctx)
	if err != nil || found == nil {
		return err
	}
	if err := refuseFound(n.config.AcceptRollback, found); err != nil {
		return err
	}
	return n.recordRollback(ctx, found.Complete)
}

// refuseFound is refuseRollback for the evidence of a place of backups.
func refuseFound(accept string, found *backup.Rollback) error {
	if name := rollbackName(found.Complete); found.Replaced && accept != name {
		return errs.E(errs.Conflict, "a restored copy of this server has taken over the backups in %s, so what was revoked there would be back here, "+
			"and routes would run twice. Use that copy, or restore its newest backup with keepmq restore. If it was only a test, stop it, "+
			"and start this server with --accept-rollback %s; see: keepmq manual guides/snapshots", found.Place, name)
	}
	evidence := fmt.Sprintf("it has used %s later than it remembers, so what was revoked since would be back. "+
		"Put the newest data folder back, or restore the newest backup with keepmq restore", found.Place)
	return refuseRollback(accept, found.Complete, evidence)
}

func rollbackName(complete time.Time) string { return complete.UTC().Format("20060102T150405Z") }

// recordAcceptedRollback records the rollback that installationCheck has let pass, if there is one.
func (n *Node) recordAcceptedRollback(ctx context.Context) error {
	if !n.installation.wentBack() {
		return nil
	}
	if err := n.recordRollback(ctx, n.installation.acceptedAt); err != nil {
		return err
	}
	n.installation.acceptedAt = time.Time{}
	if err := os.RemoveAll(n.folder.join(stampFile)); err != nil { // it says nothing about this database
		return folderError(n.folder.path, err)
	}
	return n.saveAuditTail(ctx)
}

// refuseRollback returns nil if accept is the name of the rollback to the time complete.
func refuseRollback(accept string, complete time.Time, evidence string) error {
	name := rollbackName(complete)
	if accept == name {
		return nil
	}
	if accept != "" {
		evidence += ". The value of accept_rollback is not that of this snapshot"
	}
	return errs.E(errs.Conflict, "this server has gone back in time, as after a start from a disk snapshot: %s. "+
		"To go on with the older data, start it with --accept-rollback %s; see: keepmq manual guides/snapshots", evidence, name)
}

func (n *Node) recordRollback(ctx context.Context, complete time.Time) error {
	n.log.Warn("going on from an earlier state, as the operator has asked", "complete", complete)
	if own, single := n.front.(*ownFront); single {
		if err := own.engine.Store.AcceptRollback(ctx, n.config.AcceptRollback); err != nil {
			return err
		}
	}
	if !n.config.Has(config.RoleIdentity) { // separate roles are not linked yet
		if err := n.alignOrAlert(ctx, alignTimeout); err != nil {
			return err
		}
	}
	return n.services.Backups.RecordRollback(ctx, complete)
}

// stamp returns the number in stampFile, or 0.
func (f *folder) stamp() int64 {
	text, _ := os.ReadFile(f.join(stampFile)) // a new or restored folder has none
	stamp, _ := strconv.ParseInt(string(text), 10, 64)
	return stamp
}

// keepStamping has the stamps of the folder and of PostgreSQL advanced until the server stops.
func (s *single) keepStamping(ctx context.Context) error {
	if _, ok := s.db.(*postgres.DB); !ok {
		return nil
	}
	_ = s.saveStamp(ctx) // the job tries again, and logs why not
	job := background.Job{Do: s.saveStamp, Every: stampEvery, Failure: "cannot note the age of the data folder", Warn: true}
	s.addLoop("the data folder", func(ctx context.Context) { background.Run(ctx, s.log, job) })
	s.drained = func() {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if err := s.saveStamp(last); err != nil {
			s.log.Warn(job.Failure, "err", err)
		}
	}
	return nil
}

func (s *single) saveStamp(ctx context.Context) error {
	db, ok := s.db.(*postgres.DB)
	if !ok {
		return nil
	}
	s.stamping.Lock()
	defer s.stamping.Unlock()
	stamp := max(time.Now().UnixMilli(), s.folder.stamp()+1)
	if err := s.folder.write(stampFile, strconv.AppendInt(nil, stamp, 10), 0o600); err != nil {
		return err
	}
	return db.SetFolderStamp(ctx, stamp)
}
