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
