package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster/replica"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/storage/store/postgres"
	"github.com/keepmq/keepmq/internal/storage/store/sqlite"
)

// The data folder, the database and the store of artifacts belong to one installation. The database has the audit log,
// and the other two each have a signed checkpoint of it, in auditTailFile. A checkpoint names the installation, and
// proves which changes its database once had. Nothing is written until the database agrees with both.
//
// In a cluster, only a leader of control writes the checkpoint in its folder. The one among the artifacts is replicated,
// so it also speaks for a node that has never led. A cluster's SQLite database is replicated in the same log, and needs no check.

// An installationCheck compares a database with the data folder.
type installationCheck struct {
	folder    *folder
	artifacts string // the folder of their files
	member    bool   // of a cluster, whose database was in use before the cluster was made
	shared    bool   // the nodes of a cluster share one PostgreSQL database
	promoted  bool   // a standby has just taken over, so the checkpoint among the artifacts may be ahead of its database
	joins     bool   // the folder may be empty, because it gets its keys from a cluster
	withKey   bool   // inspect also tries the master key and asks the places of backups, as a start does next
	stamped   bool   // the database is PostgreSQL, and has the stamp of a single server's folder
	held      bool   // this process has taken the database
	accept    string // config.Config.AcceptRollback

	peers map[string]config.Peer // the roles that run in other processes

	// acceptedAt is set by compare if the database or the folder is older, and the operator has accepted that. It is the time of its last change.
	acceptedAt time.Time
}

func newInstallationCheck(c config.Config) *installationCheck {
	f := &folder{path: c.Data}
	x := &installationCheck{folder: f, artifacts: f.join(artifactsFolder), member: exists(f.join(clusterFolder + "/0")), accept: c.AcceptRollback}
	x.joins, x.peers = len(c.Cluster.Seeds) > 0, c.Link.Peers
	x.stamped = !x.member && c.Store.Driver == config.Postgres
	x.shared = x.member && c.Store.Driver == config.Postgres
	if x.member {
		states, _ := filepath.Glob(f.join(clusterFolder + "/0/state-*")) // the pattern is valid
		for _, state := range states {
			x.artifacts = filepath.Join(state, replica.FilesFolder)
		}
	}
	return x
}

// wentBack reports whether the database or the folder is older, and its accepted rollback is not recorded yet.
func (x *installationCheck) wentBack() bool { return !x.acceptedAt.IsZero() }

// ownCheckpointIn returns the folder of the checkpoint that speaks for this process. A node's own is from when it last led,
// which may have been before an accepted rollback, so the shared one takes its place.
func (x *installationCheck) ownCheckpointIn() string {
	if x.shared && !x.promoted && exists(filepath.Join(x.artifacts, auditTailFile)) {
		return x.artifacts
	}
	return x.folder.path
}

// exists reports whether a file is there, and this user may see it.
func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func isEmptyFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() == 0
}

// inspect reads the configured database without opening it for use. It returns a refusal apart from a failure to read.
func (x *installationCheck) inspect(ctx context.Context, c config.Store) (refusal, err error) {
	if _, other := x.folder.storeFiles(c.Driver); !x.member && exists(other) {
		return x.folder.wrongStore(c.Driver), nil
	}
	compare := func(tx *store.Tx, schema int64) (err error) {
		refusal, err = x.compare(ctx, tx, schema)
		if refusal == nil && err == nil && x.withKey && !x.member && !x.joins && schema > 0 {
			refusal = x.tryKeyAndPlaces(ctx, tx, schema)
		}
		return err
	}
	if c.Driver == config.Postgres {
		where, err := database(c)
		if err != nil {
			return nil, err
		}
		err = postgres.Inspect(ctx, where, compare)
		return refusal, err
	}
	switch {
	case x.member, x.folder.inUse(): // the server that uses the file has checked it
		return nil, nil
	case !exists(x.folder.join(sqliteFile)), isEmptyFile(x.folder.join(sqliteFile)) && x.folder.established():
		return x.compare(ctx, nil, 0)
	}
	err = sqlite.Inspect(ctx, x.folder.join(sqliteFile), compare)
	return refusal, err
}

// tryKeyAndPlaces returns the error with which a start would end when it opens the master key, or asks the places of its backups.
func (x *installationCheck) tryKeyAndPlaces(ctx context.Context, tx *store.Tx, schema int64) error {
	ring, err := keyring.Inspect(ctx, tx, x.folder.path)
	if _, elsewhere := x.peers[config.RoleBackup]; ring == nil || elsewhere || x.wentBack() || schema != sqlite.Version() {
		return err
	}
	found, err := backup.FindRollbackIn(ctx, tx, ring, place.Open)
	if found == nil || x.folder.inUse() { // a running server may have claimed the place since tx began
		return err
	}
	return refuseFound(x.accept, found)
}

// compare returns the reason why the database of tx must not be used with the folder, or nil. schema is 0 if the database has no tables.
func (x *installationCheck) compare(ctx context.Context, tx *store.Tx, schema int64) (refusal, err error) {
	ofFolder, err := relate(ctx, tx, schema, x.ownCheckpointIn())
	if err != nil {
		return nil, err
	}
	ofArtifacts, err := relate(ctx, tx, schema, x.artifacts)
	if err != nil {
		return nil, err
	}
	const putBack = "Nothing was changed. Name the right database, or put it back: wait until its dump is loaded, if you are moving it. " +
		"If it is lost, restore a backup into a new folder; see: keepmq manual guides/storage"
	path := x.folder.path
	switch {
	case ofFolder == audit.Unused && !x.member && !x.folder.established() && x.folder.lacks(filepath.Join(artifactsFolder, auditTailFile)):
		return nil, nil // a new installation
	case ofFolder == audit.Unused:
		return errs.E(errs.Conflict, "data folder %s: a server has used it, but the database is missing or empty. %s", path, putBack), nil
	case !x.member && !x.joins && !x.folder.established() && x.folder.lacks(keyring.MasterName):
		return errs.E(errs.Conflict, "data folder %s: a server has used the database, but the folder is new, and the master key is missing. "+
			"Nothing was changed. Mount or put back the server's folder, or restore a backup into a new folder and an empty database", path), nil
	case ofFolder == audit.Foreign, ofArtifacts == audit.Foreign && x.member:
		return errs.E(errs.Conflict, "data folder %s: the database belongs to another installation. %s", path, putBack), nil
	case ofArtifacts == audit.Foreign:
		return errs.E(errs.Conflict, "data folder %s: the files in %s belong to another installation. Nothing was changed. "+
			"Mount or put back this server's own, or restore a backup into a new folder", path, artifactsFolder), nil
	case ofFolder == audit.LacksSaved, ofArtifacts == audit.LacksSaved && !x.promoted:
		if refusal, err := x.refuseOlder(ctx, tx); refusal != nil || err != nil {
			return refusal, err
		}
	}
	if x.member {
		return nil, nil // the other stores are replicated
	}
	if refusal, err := x.refuseOlderFolder(ctx, tx); refusal != nil || err != nil {
		return refusal, err
	}
	if refusal := x.folder.refuseOtherStores(x.peers); refusal != nil {
		return refusal, nil
	}
	return x.refuseVanishedArtifacts(ctx, tx, schema)
}

// relate compares the database with the checkpoint in dir.
func relate(ctx context.Context, tx *store.Tx, schema int64, dir string) (audit.Relation, error) {
	saved, err := os.ReadFile(filepath.Join(dir, auditTailFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return audit.Continues, fmt.Errorf("compare the data folder with the database: %w", err)
	}
	if schema == 0 {
		return audit.Unused, nil
	}
	return audit.Compare(ctx, tx, string(saved))
}

func (x *installationCheck) refuseOlder(ctx context.Context, tx *store.Tx) (refusal, err error) {
	last, err := audit.LastChange(ctx, tx)
	if err != nil {
		return nil, err
	}
	refusal = refuseRollback(x.accept, last, "its database is older than the data folder "+x.folder.path+", or has gone on from an older copy, "+
		"so what was revoked since would be back. Nothing was changed. Put the newest database back, or restore the newest backup with keepmq restore")
	if refusal == nil {
		x.acceptedAt = last
	}
	return refusal, nil
}

// refuseOlderFolder compares the stamps of the folder and of PostgreSQL; see stampFile.
func (x *installationCheck) refuseOlderFolder(ctx context.Context, tx *store.Tx) (refusal, err error) {
	if !x.held && !x.withKey {
		return nil, nil // a start first finds out whether the newer folder's server still runs
	}
	if !x.stamped || x.wentBack() || x.folder.stamp() == 0 {
		return nil, nil
	}
	known, err := postgres.FolderStamp(ctx, tx)
	own := x.folder.stamp() // read last, because a running server writes it first
	if err != nil || own >= known {
		return nil, err
	}
	refusal = refuseRollback(x.accept, time.UnixMilli(own), "its database has seen a newer data folder, with later messages and readings. Put that one back")
	if refusal == nil {
		x.acceptedAt = time.UnixMilli(own)
	}
	return refusal, nil
}

// refuseVanishedArtifacts refuses an empty folder in place of the artifacts' files, which usually means that a disk is not mounted.
func (x *installationCheck) refuseVanishedArtifacts(ctx context.Context, tx *store.Tx, schema int64) (refusal, err error) {
	if !x.folder.established() || !x.folder.isEmpty(artifactsFolder) {
		return nil, nil
	}
	versions, err := artifact.CountAll(ctx, tx, schema)
	if err != nil || versions == 0 {
		return nil, err
	}
	return errs.E(errs.Conflict, "data folder %s: %s is missing or empty, but the database has versions of artifacts (%d). Nothing was changed. "+
		"Mount or put back that folder, or restore a backup. To go on without the files, copy %s into it, and push them again",
		x.folder.path, artifactsFolder, versions, auditTailFile), nil
}

// checkInstallationFirst makes the check before anything is written. If the database cannot be read yet, opening it will tell why.
func (s *state) checkInstallationFirst(ctx context.Context) error {
	refusal, _ := s.installation.inspect(ctx, s.config.Store)
	return refusal
}

// checkInstallation repeats the check once this process holds the database, which may have been unreachable or damaged before.
func (s *state) checkInstallation(ctx context.Context) error {
	if s.installation.member && !s.installation.shared {
		return nil
	}
	s.installation.held = true
	var refusal error
	err := s.db.View(store.ForAll(ctx), func(tx *store.Tx) (err error) {
		refusal, err = s.installation.compare(ctx, tx, sqlite.Version())
		return err
	})
	return errors.Join(refusal, err)
}

// markArtifacts saves a checkpoint among the artifacts in the data folder.
func (f *folder) markArtifacts(checkpoint string) error {
	artifacts := folder{path: f.join(artifactsFolder)}
	if err := os.MkdirAll(artifacts.path, 0o700); err != nil {
		return folderError(artifacts.path, err)
	}
	return artifacts.write(auditTailFile, []byte(checkpoint), 0o600)
}
