// Package s3 delivers a route's messages to a bucket as Parquet files, at least once.
package s3

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// Kind describes this destination.
var Kind = destination.Kind{
	Name:          "S3",
	Schemes:       []string{"s3"},
	BatchMessages: 50_000,
	BatchBytes:    16 << 20,
	BatchWait:     time.Minute,
	Shrinks:       true,
	Check:         check,
	NeedsReadings: func(o destination.Options) bool { return o.Layout == destination.Readings },
	New: func(c destination.Config) destination.Destination {
		return &writer{config: c, dialer: destination.NewDialer(c)}
	},
}

const maxFolder = 500 // bytes; an object's whole name may have 1024

// fewMessages is the size of a batch in which one of them may be what exceeds a limit.
const fewMessages = 4

var (
	syntax = destination.Syntax{
		Example:    "s3://bucket/folder?endpoint=https://s3.example.com",
		Parameters: []string{"endpoint"},
		Options:    []string{"layout", "region"},
	}
	regionName = regexp.MustCompile(`^[A-Za-z0-9_-]{0,64}$`)
)

func check(c destination.Config) error {
	if err := syntax.Check(c); err != nil {
		return err
	}
	if s3utils.CheckValidBucketNameStrict(c.URL.Host) != nil {
		return errs.E(errs.Invalid, "the URL must begin with a bucket's name of 3 to 63 small letters, digits, '.' and '-', as in %s", syntax.Example)
	}
	name := folder(c)
	if len(name) > maxFolder || !safetext.IsLine(name, maxFolder) || name != "" && path.Clean("/"+name) != "/"+name {
		return errs.E(errs.Invalid, "the folder must have at most %d bytes, and no part that is empty, '.' or '..'", maxFolder)
	}
	if _, err := endpoint(c); err != nil {
		return err
	}
	if !regionName.MatchString(c.Options.Region) {
		return errs.E(errs.Invalid, "region must be a name such as eu-central-1")
	}
	if c.Options.Username == "" || c.Secret.Reveal() == "" {
		return errs.E(errs.Invalid, "S3 needs the id of an access key as the username, and its secret key as the secret")
	}
	return nil
}

func folder(c destination.Config) string {
	return strings.Trim(c.URL.Path, "/")
}

// endpoint returns the service's host, with its port if it has one.
func endpoint(c destination.Config) (string, error) {
	text := c.URL.Query().Get("endpoint")
	if text == "" {
		return "s3.amazonaws.com", nil
	}
	u, err := url.Parse(text)
	if err != nil || !destination.IsHost(u) || strings.TrimSuffix(text, "/") != "https://"+u.Host {
		return "", errs.E(errs.Invalid, "endpoint must be https://HOST or https://HOST:PORT")
	}
	return u.Host, nil
}

// A writer is a destination.Destination.
type writer struct {
	config destination.Config
	dialer *destination.Dialer

	// Open sets the rest.
	transport *headerRecorder
	client    *minio.Client
	region    string // of the client
}

// Open is part of destination.Destination.
func (w *writer) Open(ctx context.Context) (destination.Position, error) {
	if err := check(w.config); err != nil {
		return destination.Position{}, err
	}
	config, err := w.config.TLS()
	if err != nil {
		return destination.Position{}, err
	}
	w.transport = &headerRecorder{next: w.dialer.Transport(config)}
	if err := w.useRegion(w.config.Options.Region); err != nil {
		return destination.Position{}, w.explain(err)
	}
	// A listing finds a wrong key and a missing bucket. A key that may only write is good enough.
	err = w.inRegion(func() error {
		for object := range w.client.ListObjectsIter(ctx, w.config.URL.Host, minio.ListObjectsOptions{Prefix: folder(w.config), MaxKeys: 1}) {
			return object.Err
		}
		return ctx.Err() // then the listing just ends
	})
	if minio.ToErrorResponse(err).Code == minio.AccessDenied {
		return destination.Position{}, nil
	}
	return destination.Position{}, w.explain(err)
}

// useRegion makes the client. Without a region, the client asks for the bucket's location.
func (w *writer) useRegion(region string) error {
	host, err := endpoint(w.config)
	if err != nil {
		return err
	}
	// Only the route's own key signs: never the server's environment, files or role.
	keys := credentials.NewStaticV4(w.config.Options.Username, w.config.Secret.Reveal(), "")
	w.region = region
	w.client, err = minio.New(host, &minio.Options{Creds: keys, Secure: true, Region: region, Transport: w.transport, MaxRetries: 1})
	return err
}

// inRegion makes a request, and repeats it in the region that a refusal names, unless the owner has chosen one.
// A key without s3:GetBucketLocation has no other way to learn the region.
func (w *writer) inRegion(request func() error) error {
	err := request()
	region := w.otherRegion(err)
	if region == "" || w.config.Options.Region != "" {
		return err
	}
	if err := w.useRegion(region); err != nil {
		return err
	}
	return request()
}

// Write is part of destination.Destination. It makes one object for each day on which messages of the batch were received.
func (w *writer) Write(ctx context.Context, b destination.Batch) error {
	var rejections []destination.Rejection
	var days []string
	byDay := map[string][]int{}
	for i := range b.Messages {
		m := &b.Messages[i]
		if err := checkMessage(w.config.Options.Layout, m); err != nil {
			rejections = append(rejections, destination.Rejection{Index: i, Reason: err.Error()})
			continue
		}
		day := m.Time.UTC().Format(time.DateOnly)
		if byDay[day] == nil {
			days = append(days, day)
		}
		byDay[day] = append(byDay[day], i)
	}
	for _, day := range days {
		err := w.put(ctx, day, b.Messages, byDay[day])
		if isTooLarge(err) && len(b.Messages) <= fewMessages {
			var refused []destination.Rejection
			refused, err = w.putEach(ctx, day, b.Messages, byDay[day])
			rejections = append(rejections, refused...)
		}
		if err != nil {
			return w.explain(err)
		}
	}
	return b.Report(ctx, rejections)
}

// putEach makes an object of each message, and rejects those that are too large by themselves.
func (w *writer) putEach(ctx context.Context, day string, batch []destination.Message, indexes []int) ([]destination.Rejection, error) {
	var rejections []destination.Rejection
	for _, i := range indexes {
		err := w.put(ctx, day, batch, []int{i})
		if isTooLarge(err) {
			rejections = append(rejections, destination.Rejection{Index: i, Reason: errs.Message(w.explain(err)), Blame: destination.Claimed})
		} else if err != nil {
			return nil, err
		}
	}
	return rejections, nil
}

// put makes one object of the messages with these indexes.
func (w *writer) put(ctx context.Context, day string, batch []destination.Message, indexes []int) error {
	messages := make([]*destination.Message, len(indexes))
	for n, i := range indexes {
		messages[n] = &batch[i]
	}
	var file bytes.Buffer
	if err := writeParquet(&file, w.config.Options.Layout, messages); err != nil {
		return err
	}
	// The name depends on all the messages. A repeat overwrites its first attempt, but a batch that was
	// cut elsewhere gets another name, so that a late upload cannot replace a longer one.
	hash := sha256.New()
	hash.Write([]byte(w.config.Route))
	for _, m := range messages {
		hash.Write([]byte("\x00" + m.ID))
	}
	name := fmt.Sprintf("%s-%x.parquet", messages[0].Time.UTC().Format("150405.000"), hash.Sum(nil)[:16])

	// A bucket with Object Lock requires a checksum, and MD5 is the one that all services take.
	options := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, ContentType: "application/vnd.apache.parquet"}
	key := path.Join(folder(w.config), "date="+day, name)
	return w.inRegion(func() error {
		_, err := w.client.PutObject(ctx, w.config.URL.Host, key, bytes.NewReader(file.Bytes()), int64(file.Len()), options)
		return err
	})
}

// Close is part of destination.Destination.
func (w *writer) Close() error {
	w.dialer.Close()
	return nil
}
