package backup

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

// limitTo makes the installation's commands use temporary keys of MinIO that have a policy.
func limitTo(d *fixture.Installation, address, cert, policy string) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(d.Read("public.crt")))
	role := credentials.STSAssumeRole{STSEndpoint: "https://" + address,
		Client:  &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}},
		Options: credentials.STSAssumeRoleOptions{AccessKey: "tester", SecretKey: "not-a-secret", Policy: policy}}
	keys, err := role.RetrieveWithCredContext(nil)
	require.OK(d.T, err)
	d.Env = []string{"AWS_ENDPOINT_URL=https://" + address, "AWS_CA_BUNDLE=" + cert,
		"AWS_ACCESS_KEY_ID=" + keys.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + keys.SecretAccessKey, "AWS_SESSION_TOKEN=" + keys.SessionToken}
}

// The policy in the manual is enough, and each of its permissions is needed and named.
func TestSmallestS3Policy(t *testing.T) {
	t.Parallel()
	d, ctx := newBackupFixture(t), t.Context()
	s3, address, cert := d.MinIO()
	manual, err := os.ReadFile("../../../docs/guides/backup.md")
	require.OK(t, err)
	policy := string(regexp.MustCompile("(?s)```json\n(.*?)```").FindSubmatch(manual)[1])
	policy = strings.NewReplacer("BUCKET", "bucket", "PATH", "k").Replace(policy)
	const create, stale = "backup create --to s3://bucket/k", "k/data/installation/00000000000000000000000000000000"
	_, err = s3.PutObject(ctx, "bucket", stale, strings.NewReader("x"), 1, minio.PutObjectOptions{})
	require.OK(t, err)
	for _, permission := range []string{"s3:GetObject", "s3:PutObject", "s3:ListBucket", "s3:DeleteObject"} {
		limitTo(d, address, cert, strings.Replace(policy, `"`+permission+`"`, `"s3:GetBucketLocation"`, 1))
		d.Typed(create, "need .*"+permission)
	}
	d.Typed("backup list", "Warning: +Old backups cannot be deleted.*s3:DeleteObject")
	if d.Alert(d.Org, "backup.undeleted") == "" {
		t.Error("failing deletions raised no alert")
	}
	limitTo(d, address, cert, policy)
	d.Typed(create, "(?s)credentials are temporary.*Last backup")
	d.Typed("backup drill", "Drill passed")
	if _, err := s3.StatObject(ctx, "bucket", stale, minio.StatObjectOptions{}); err == nil || backupPlace(d).Warnings != nil {
		t.Errorf("the chunk stays, or the warning: %v", backupPlace(d).Warnings)
	}
}

func TestBucketWithObjectLock(t *testing.T) {
	t.Parallel()
	d, ctx := newBackupFixture(t), t.Context()
	s3, address, cert := d.MinIO()
	require.OK(t, s3.MakeBucket(ctx, "locked", minio.MakeBucketOptions{ObjectLocking: true}))
	require.OK(t, s3.SetObjectLockConfig(ctx, "locked", new(minio.Governance), new(uint(1)), new(minio.Days)))
	_, err := s3.PutObject(ctx, "locked", "data/installation/"+strings.Repeat("0", 32), strings.NewReader("x"), 1, minio.PutObjectOptions{SendContentMd5: true})
	require.OK(t, err)
	limitTo(d, address, cert, "")
	d.Typed("backup create --to s3://locked", "Object Lock: +2 ") // the chunk, and the note that it is damaged
	d.Typed("backup drill", "Drill passed")
	if !strings.Contains(d.Alert(d.Org, "backup.undeleted"), "Object Lock") {
		t.Error("no alert says that old backups stay")
	}
	d.API.Call(http.MethodDelete, "/orgs/plain1", nil, nil)
	d.Typed("backup create", "(?s)Last backup.*Pending deletions: +plain1")
	d.Typed("alert list", "cannot be erased")

	for o := range s3.ListObjects(ctx, "locked", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) { // the lock ends
		require.OK(t, s3.PutObjectRetention(ctx, "locked", o.Key, minio.PutObjectRetentionOptions{GovernanceBypass: true, VersionID: o.VersionID}))
	}
	d.Typed("backup create", "Last backup")
	if p := backupPlace(d); p.LockedObjects != 0 || p.PendingDeletions != nil {
		t.Errorf("not deleted: %+v", p)
	}
}
