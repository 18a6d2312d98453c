package node

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
)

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
	return s.blobs.UseBucket(ctx, client, bucket, strings.Trim(prefix, "/"))
}
