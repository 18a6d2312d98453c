package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/cluster/rolelink"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/storage/corruption"
	"github.com/keepmq/keepmq/internal/storage/engine/embedded"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// stores is the store part as control sees it: messages, readings and files, wherever they are kept.
// Its methods open those that are in control's own data folder.
type stores struct {
	*state
	engine *partition.Engine
	series tsdb.Database
	blobs  *blob.Store
}

// storeFolders are the stores that a separate role can keep.
var storeFolders = []struct{ dir, role, contents string }{
	{messagesFolder, config.RoleBroker, "all sessions, queued messages and retained messages"},
	{historyFolder, config.RoleHistory, "all recorded readings"},
}

func (f *folder) isEmpty(dir string) bool {
	names, _ := os.ReadDir(f.join(dir)) // a missing folder counts as empty
	return len(names) == 0
}

// openOwnDatabase opens and unlocks control's database outside a cluster. peers are the roles in other processes.
// It refuses to start if a store is not in the process where peers implies it is, and reports a store that has vanished.
func (s *stores) openOwnDatabase(ctx context.Context, peers map[string]*rolelink.Peer) error {
	f := s.folder
	var vanished []corruption.Report
	for _, x := range storeFolders {
		here, empty := peers[x.role] == nil, f.isEmpty(x.dir)
		switch {
		case !here && !empty:
			return errs.E(errs.Conflict, "data folder %s: %s belongs to the %s role now; stop that role, and move the folder into its data folder",
				f.path, x.dir, x.role)
		case here && empty && !f.lacks(peerFilePrefix+x.role):
			return errs.E(errs.Conflict, "data folder %s: %s is with the %s role; move it back, or remove the file %s to start without it",
				f.path, x.dir, x.role, peerFilePrefix+x.role)
		case here && empty && f.established():
			losses := []corruption.Loss{{What: x.contents}}
			vanished = append(vanished, corruption.Report{File: x.dir, Problem: "the folder is missing or empty", To: time.Now(), Losses: losses})
		}
	}
	if err := runSteps(ctx, s.openDatabase, s.unlock); err != nil {
		return err
	}
	for _, r := range vanished {
		if err := f.report(r); err != nil {
			return err
		}
	}
	return nil
}

// VanishedStores names the stores that a start with c would report as lost, and would begin anew.
func VanishedStores(c config.Config) []string {
	f := &folder{path: c.Data}
	if !f.established() || !f.isEmpty(clusterFolder) || f.refuseOtherStores(c.Link.Peers) != nil {
		return nil
	}
	var warnings []string
	for _, x := range storeFolders {
		if _, elsewhere := c.Link.Peers[x.role]; !elsewhere && f.isEmpty(x.dir) {
			warnings = append(warnings, fmt.Sprintf("%s is missing or empty, so a start would go on without %s. Mount or put back that folder first",
				f.join(x.dir), x.contents))
		}
	}
	return warnings
}

// engineOptions completes o for the messages in this folder.
func (f *folder) engineOptions(o embedded.Options) embedded.Options {
	o.Dir, o.Aside = f.join(messagesFolder), f.join(f.found.Dir)
	o.Damaged, o.MakeRoom = f.report, f.reserve.Release
	return o
}

// historyOptions are those for the readings in this folder.
func (f *folder) historyOptions(log *slog.Logger) tsdb.Options {
	return tsdb.Options{Dir: f.join(historyFolder), Log: log, Damaged: f.report, Aside: f.join(f.found.Dir + "/" + historyFolder),
		MakeRoom: f.reserve.Release}
}

func (s *stores) openEngine(ctx context.Context, o embedded.Options) (*partition.Local, error) {
	o.Log = s.log
	o.Sealer = func(ctx context.Context, org auth.OrgID) (embedded.Sealer, error) { return s.ring.Sealer(ctx, org) }
	e, err := partition.OpenLocal(ctx, o)
	if err != nil {
		return nil, err
	}
	s.engine = e.Engine
	watchMessages(s.health, e.Store)
	s.onClose(e.Close)
	return e, nil
}

func (s *stores) openSeries(o tsdb.Options) error {
	o.Sealer = s.readingsSealer
	db, err := tsdb.Open(o)
	if err != nil {
		return err
	}
	s.useSeries(db)
	watchHistory(s.health, db.Failure)
	return nil
}

func (s *stores) useSeries(db tsdb.Database) {
	s.series = db
	s.onClose(db.Close)
}

func (s *stores) readingsSealer(ctx context.Context, org auth.OrgID) (tsdb.Sealer, error) {
	return s.ring.Sealer(ctx, org)
}

func (s *stores) forBackup() backup.Stores {
	return backup.Stores{DB: s.db, Ring: s.ring, Engine: s.engine, Series: s.series, Blobs: s.blobs}
}

const artifactsFolder = "artifacts"

// openBlobs opens the files of artifacts in the data folder.
func (s *stores) openBlobs(ctx context.Context) (err error) {
	s.blobs, err = blob.Open(s.folder.join(artifactsFolder), s.ring)
	if err != nil {
		return err
	}
	return s.useBucket(ctx)
}

// useBucket has artifacts kept in the configured bucket, if any. It does not contact the bucket, whose outage
// must not keep the broker from starting.
func (s *stores) useBucket(ctx context.Context) error {
	c := s.config.Artifacts
	if c.Bucket == "" {
		return nil
	}
	client, err := bucketClient(c)
	if err != nil {
		return err
	}
	bucket, prefix, _ := strings.Cut(c.Bucket[len("s3://"):], "/")
	return s.blobs.UseBucket(ctx, client, bucket, strings.Trim(prefix, "/"))
}

// bucketClient reads the files that c names, and returns a client that has not connected yet.
func bucketClient(c config.Artifacts) (*minio.Client, error) {
	key, err := readSecret("artifacts.secret_key_file", c.SecretKeyFile)
	if err != nil {
		return nil, err
	}
	var authority []byte
	if c.CA != "" {
		if authority, err = textfile.ReadPEM(c.CA); err != nil || !strings.Contains(string(authority), "BEGIN CERTIFICATE") {
			return nil, errs.Wrap(errs.Invalid, err, "artifacts.ca: must be a readable file with a certificate")
		}
	}
	client, err := place.S3Client(place.Access{Endpoint: c.Endpoint, Region: c.Region, AccessKey: c.AccessKey, SecretKey: key.Reveal(), CA: string(authority)})
	return client, errs.While("artifacts", err)
}
