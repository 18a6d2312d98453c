package node

import (
	"context"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/ota/rollout"
	"github.com/keepmq/keepmq/internal/server/backup/place"
)

const artifactsFolder = "artifacts"

// openBlobs opens the files of artifacts. It does not contact the bucket, whose outage
// must not keep the broker from starting.
func (n *Node) openBlobs(ctx context.Context) (err error) {
	c := n.config.Artifacts
	if n.blobs, err = n.openFiles(); err != nil || c.Bucket == "" {
		return err
	}
	key, err := readSecret("artifacts.secret_key_file", c.SecretKeyFile)
	if err != nil {
		return err
	}
	var authority []byte
	if c.CA != "" {
		if authority, err = textfile.ReadPEM(c.CA); err != nil || !strings.Contains(string(authority), "BEGIN CERTIFICATE") {
			return errs.Wrap(errs.Invalid, err, "artifacts.ca: must be a readable file with a certificate")
		}
	}
	client, err := place.S3Client(place.Access{Endpoint: c.Endpoint, Region: c.Region, AccessKey: c.AccessKey, SecretKey: key.Reveal(), CA: string(authority)})
	if err != nil {
		return errs.While("artifacts", err)
	}
	bucket, prefix, _ := strings.Cut(c.Bucket[len("s3://"):], "/")
	return n.blobs.UseBucket(ctx, client, bucket, strings.Trim(prefix, "/"))
}

func (n *Node) openFiles() (*blob.Store, error) {
	if r := n.replicas(); r != nil {
		files, err := r.Files()
		return blob.NewReplicated(files, n.ring), err
	}
	return blob.Open(n.folder.join(artifactsFolder), n.ring)
}

// openUpdates builds artifacts and rollouts.
func (n *Node) openUpdates() {
	n.artifacts = artifact.New(artifact.Config{DB: n.db, Ring: n.ring,
		Access: n.registry.Access, Devices: n.registry.Devices, Orgs: n.registry.Orgs, OrgLimits: n.registry.Limits, Verifier: n.registry.Verifier,
		Blobs: n.blobs, Alerts: n.alerts, Log: n.log,
		Limits: n.config.Limits, MaxTransfers: min(maxHTTPS()/2, 5000), InUse: rollout.InUse, Stop: n.stopping,
		Restored: func(org auth.OrgID) time.Time {
			gap, _ := n.backups.Gap(org)
			return gap.To
		}})
	n.rollouts = rollout.New(rollout.Config{
		DB:       n.db,
		Ring:     n.ring,
		Devices:  n.registry.Devices,
		Manage:   n.manage,
		Presence: n.presence,
		Alerts:   n.alerts,
		Log:      n.log,
		URL:      func() string { return strings.TrimSuffix(n.reached().URL, "/") },
		Restored: func(org auth.OrgID) time.Time {
			gap, _ := n.backups.Gap(org)
			return gap.To
		},
	})
	n.manage.Grant, n.manage.FirmwareChanged = n.rollouts.Grant, n.rollouts.FirmwareChanged
}
