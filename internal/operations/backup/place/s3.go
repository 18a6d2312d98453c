package place

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/minio/minio-go/v7"

	"github.com/keepmq/keepmq/internal/base/errs"
)

type bucket struct {
	client       *minio.Client
	transport    *http.Transport
	name, prefix string
	versioned    atomic.Bool // an upload was given a version id
}

// S3Client returns a client for the endpoint of a, for objects too large for a Place.
func S3Client(a Access) (*minio.Client, error) {
	p, err := openS3(a, "", "", dial)
	if err != nil {
		return nil, err
	}
	return p.(*bucket).client, nil
}

func openS3(a Access, name, prefix string, dial dialFunc) (Place, error) {
	endpoint, err := url.Parse(cmp.Or(a.Endpoint, "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "https" {
		return nil, errs.E(errs.Invalid, "the S3 endpoint must start with https://")
	}
	b := &bucket{name: name, prefix: prefix}
	b.transport, err = newTransport(a.CA, dial)
	if err != nil {
		return nil, err
	}
	keys, err := s3Credentials(a, dial)
	if err != nil {
		return nil, err
	}
	b.client, err = minio.New(endpoint.Host, &minio.Options{Creds: keys, Secure: true, Region: a.Region, Transport: b.transport, MaxRetries: 3})
	return b, err
}

// newTransport trusts only the authorities in ca, unless that is empty.
func newTransport(ca string, dial dialFunc) (*http.Transport, error) {
	t, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	t.DialContext = dial
	if ca != "" {
		t.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return nil, errs.E(errs.Invalid, "AWS_CA_BUNDLE holds no certificate")
		}
	}
	return t, nil
}

// explain adds the remedy to an error of the service. permission is what the request needs.
func (b *bucket) explain(err error, permission string) error {
	switch minio.ToErrorResponse(err).Code {
	case minio.AccessDenied:
		return fmt.Errorf("the credentials need %s on bucket %s: %w", permission, b.name, err)
	case "ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidTokenId":
		return fmt.Errorf("the session token has expired or is wrong; give new credentials, or use --aws-role: %w", err)
	}
	return err
}

func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	// A bucket with Object Lock requires a checksum, and MD5 is the one that all services take.
	options := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true}
	info, err := b.client.PutObject(ctx, b.name, path.Join(b.prefix, name), bytes.NewReader(data), int64(len(data)), options)
	if isVersion(info.VersionID) {
		b.versioned.Store(true)
	}
	return b.explain(err, "s3:PutObject")
}

func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	r, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, path.Join(b.prefix, name), minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil, fs.ErrNotExist
	}
	if err != nil {
		// Amazon admits that an object is missing only to those who may list the bucket.
		return nil, b.explain(err, "s3:GetObject and s3:ListBucket")
	}
	defer r.Close()
	return readObject(r)
}

func (b *bucket) List(ctx context.Context, dir string) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: path.Join(b.prefix, dir) + "/"}) {
		if o.Err != nil {
			return nil, b.explain(o.Err, "s3:ListBucket")
		}
		names = append(names, path.Base(o.Key))
	}
	return names, ctx.Err()
}

func (b *bucket) Close() error {
	b.transport.CloseIdleConnections()
	return nil
}

// lockRefusal matches the code or message with which a service protects a locked object.
// Amazon's code is the same as for a missing permission.
var lockRefusal = regexp.MustCompile(`(?i)object ?lock|WORM protected|retention ?policy|ObjectUnderActiveHold`)

// isVersion tells a real version id from that of an object stored without versioning.
func isVersion(id string) bool { return id != "" && id != "null" }

// Delete removes each version: a bucket with versioning would keep a deleted key readable.
// A bucket without versioning needs no permission for versions.
func (b *bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	key := path.Join(b.prefix, name)
	versions, err := b.versions(ctx, key)
	if err != nil {
		return b.deleteUnlisted(ctx, key, err)
	}
	if len(versions) > 0 && !b.versioned.Load() && !slices.ContainsFunc(versions, isVersion) {
		if err := b.remove(ctx, key, ""); err != nil {
			return err
		}
		// If versioning was turned on after the upload, that only hid the object.
		versions, err = b.versions(ctx, key)
		if err != nil {
			return b.explain(err, "s3:ListBucketVersions")
		}
	}
	for _, version := range versions {
		if err := b.remove(ctx, key, version); err != nil {
			return err
		}
	}
	return nil
}

// versions returns the ids of an object's versions and delete markers.
func (b *bucket) versions(ctx context.Context, key string) ([]string, error) {
	options := minio.ListObjectsOptions{Prefix: key, WithVersions: true}
	options.Set("x-goog-interop-list-objects-format", "enabled") // Google then answers as Amazon does
	var ids []string
	for o := range b.client.ListObjectsIter(ctx, b.name, options) {
		if o.Err != nil {
			return nil, o.Err
		}
		if o.Key == key {
			ids = append(ids, o.VersionID)
		}
	}
	return ids, ctx.Err()
}

// deleteUnlisted deletes an object whose versions could not be listed, if it has none.
func (b *bucket) deleteUnlisted(ctx context.Context, key string, cause error) error {
	switch minio.ToErrorResponse(cause).Code {
	case minio.NotImplemented: // a service without versions, such as R2
		return b.remove(ctx, key, "")
	case "ExcessHeaderValues": // Google refused its own header
		versioning, err := b.client.GetBucketVersioning(ctx, b.name)
		if err == nil && !versioning.Enabled() {
			return b.remove(ctx, key, "")
		}
	case minio.AccessDenied:
		if b.versioned.Load() {
			break
		}
		info, err := b.client.StatObject(ctx, b.name, key, minio.StatObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
			return nil
		}
		if err != nil {
			return b.explain(err, "s3:GetObject")
		}
		if info.VersionID == "" {
			return b.remove(ctx, key, "")
		}
	}
	return b.explain(cause, "s3:ListBucketVersions")
}

// remove deletes one version of an object, or with "" the object.
func (b *bucket) remove(ctx context.Context, key, version string) error {
	err := b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{VersionID: version})
	refusal := minio.ToErrorResponse(err)
	switch {
	case refusal.Code == minio.NoSuchKey || refusal.Code == minio.NoSuchVersion:
		return nil
	case lockRefusal.MatchString(refusal.Code + " " + refusal.Message):
		return &fs.PathError{Op: "delete", Path: key, Err: ErrLocked}
	case version != "":
		return b.explain(err, "s3:DeleteObjectVersion")
	}
	return b.explain(err, "s3:DeleteObject")
}
