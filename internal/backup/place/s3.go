package place

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"io/fs"
	"net/http"
	"net/url"
	"path"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/keepmq/keepmq/internal/errs"
)

type bucket struct {
	client       *minio.Client
	transport    *http.Transport
	name, prefix string
}

// S3Client returns a client for the endpoint of a, for objects too large for a Place.
func S3Client(a Access) (*minio.Client, error) {
	p, err := openS3(a, "", "")
	if err != nil {
		return nil, err
	}
	return p.(bucket).client, nil
}

func openS3(a Access, name, prefix string) (Place, error) {
	endpoint, err := url.Parse(cmp.Or(a.Endpoint, "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "https" {
		return nil, errs.E(errs.Invalid, "the S3 endpoint must start with https://")
	}
	if a.AccessKey == "" || a.SecretKey == "" {
		return nil, errs.E(errs.Invalid, "S3 needs credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	b := bucket{name: name, prefix: prefix}
	if b.transport, err = minio.DefaultTransport(true); err != nil {
		return nil, err
	}
	if a.CA != "" {
		b.transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !b.transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(a.CA)) {
			return nil, errs.E(errs.Invalid, "AWS_CA_BUNDLE holds no certificate")
		}
	}
	b.client, err = minio.New(endpoint.Host, &minio.Options{Creds: credentials.NewStaticV4(a.AccessKey, a.SecretKey, ""),
		Secure: true, Region: a.Region, Transport: b.transport, MaxRetries: 3})
	return b, err
}

func (b bucket) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	_, err := b.client.PutObject(ctx, b.name, path.Join(b.prefix, name), bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{DisableMultipart: true})
	return err
}

func (b bucket) Get(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	r, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, path.Join(b.prefix, name), minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == "NoSuchKey" {
		return nil, fs.ErrNotExist
	}
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return readObject(r)
}

func (b bucket) List(ctx context.Context, dir string) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: path.Join(b.prefix, dir) + "/"}) {
		if o.Err != nil {
			return nil, o.Err
		}
		names = append(names, path.Base(o.Key))
	}
	return names, ctx.Err()
}

// Delete removes each version: a bucket with versioning would keep a deleted key readable.
func (b bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	name = path.Join(b.prefix, name)
	for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: name, WithVersions: true}) {
		err := o.Err
		if minio.ToErrorResponse(err).Code == "NotImplemented" { // a service without versions
			return b.client.RemoveObject(ctx, b.name, name, minio.RemoveObjectOptions{})
		}
		if err == nil && o.Key == name {
			err = b.client.RemoveObject(ctx, b.name, name, minio.RemoveObjectOptions{VersionID: o.VersionID})
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (b bucket) Close() error {
	b.transport.CloseIdleConnections()
	return nil
}
