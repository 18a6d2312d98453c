package destinationtest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/parquet-go/parquet-go"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/s3"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/test/framework/routedb"
	"github.com/keepmq/keepmq/test/framework/server"
)

const s3User, s3Password = "tester", "not-a-secret"

func startMinIO(t *testing.T) *minio.Client {
	program := testtool.Installed(t, "minio/bin/minio")
	home, address := t.TempDir(), fmt.Sprint("127.0.0.1:", server.FreePort(t))
	writeFile(t, home, "public.crt", routedb.Keys().Certificate)
	writeFile(t, home, "private.key", routedb.Keys().Key)
	command := exec.Command(program, "server", "--quiet", "--address", address, "--certs-dir", home, t.TempDir())
	command.Env = []string{"HOME=" + home, "MINIO_ROOT_USER=" + s3User, "MINIO_ROOT_PASSWORD=" + s3Password, "MINIO_BROWSER=off", "MINIO_UPDATE=off"}
	client := require.Value(minio.New(address, &minio.Options{
		Secure: true, Creds: credentials.NewStaticV4(s3User, s3Password, ""), Transport: &http.Transport{TLSClientConfig: routedb.ClientTLS()}, MaxRetries: 1,
	}))
	routedb.Serve(t, command, func(ctx context.Context) error {
		return client.MakeBucket(ctx, "bucket", minio.MakeBucketOptions{})
	})
	return client
}

// An s3Folder is a fixture whose objects can be read.
type s3Folder struct {
	fixture
	client *minio.Client
	name   string
}

func newFolder(t *testing.T, client *minio.Client) s3Folder {
	f := s3Folder{client: client, name: uniqueName() + "/ü +"}
	f.fixture = fixture{t: t, kind: s3.Kind, config: newConfig("s3://bucket/" + f.name + "?endpoint=" + client.EndpointURL().String())}
	f.config.Options = destination.Options{Username: s3User, CA: routedb.Keys().Certificate}
	f.config.Secret = secret.New(s3Password)
	f.spoil = func(m *destination.Message) { m.Topic = "not\xffUTF-8" }
	f.arrived = func() (all []arrival) {
		for _, row := range f.rows("time", "topic", "device", "payload") {
			a := arrival{Millis: row[0].Int64(), Topic: row[1].String(), Device: row[2].String()}
			require.OK(t, json.Unmarshal(row[3].ByteArray(), &a))
			all = append(all, a)
		}
		return all
	}
	return f
}

func (f s3Folder) objects() (names []string) {
	for object := range f.client.ListObjectsIter(limited(f.t), "bucket", minio.ListObjectsOptions{Prefix: f.name + "/", Recursive: true}) {
		if object.Err != nil {
			f.t.Fatal(object.Err)
		}
		names = append(names, object.Key)
	}
	return names
}

// rows returns some columns of all objects.
func (f s3Folder) rows(columns ...string) (all [][]parquet.Value) {
	for _, name := range f.objects() {
		data := require.Value(io.ReadAll(require.Value(f.client.GetObject(limited(f.t), "bucket", name, minio.GetObjectOptions{}))))
		reader := parquet.NewReader(bytes.NewReader(data))
		rows := make([]parquet.Row, 1)
		for range reader.NumRows() {
			if n, err := reader.ReadRows(rows); n != 1 {
				f.t.Fatal(err)
			}
			var values []parquet.Value
			for _, column := range columns {
				leaf, ok := reader.Schema().Lookup(column)
				if !ok {
					f.t.Fatalf("%s has no column %s", name, column)
				}
				values = append(values, rows[0][leaf.ColumnIndex].Clone())
			}
			all = append(all, values)
		}
	}
	return all
}

func (f s3Folder) wantRows(columns []string, want ...string) {
	f.t.Helper()
	var got []string
	for _, row := range f.rows(columns...) {
		got = append(got, fmt.Sprint(row))
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("%v:\n got %q\nwant %q", columns, got, want)
	}
}

func TestS3(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	client := startMinIO(t)
	runAll(t, map[string]func(*testing.T){
		"contract": func(t *testing.T) { contract(t, func(t *testing.T) fixture { return newFolder(t, client).fixture }) },
		"raw":      func(t *testing.T) { s3Raw(newFolder(t, client)) },
		"readings": func(t *testing.T) { s3Readings(newFolder(t, client)) },
		"names":    func(t *testing.T) { s3Names(newFolder(t, client)) },
		"missing bucket": func(t *testing.T) {
			f := newFolder(t, client)
			f.config.URL.Host = "missing"
			f.failsToOpen("bucket does not exist")
		},
	})
}

func s3Raw(f s3Folder) {
	batch := []destination.Message{withPayload(1, "ü"), withPayload(2, "\xff"), withPayload(3, "")}
	batch[0].Retain, batch[0].ContentType, batch[2].Device = true, "a/b", ""
	f.deliver(nil, batch...)
	f.wantRows([]string{"id", "device", "payload", "payload_bytes", "qos", "retain", "properties"},
		`[m1 d1 ü <null> 1 true {"content_type":"a/b"}]`, "[m2 d2 <null> \xff 1 false <null>]", "[m3 <null>  <null> 1 false <null>]")
}

func s3Readings(f s3Folder) {
	f.config.Options.Layout = destination.Readings
	f.deliver(map[int]string{1: "no readings"}, withReadings(1,
		reading.Value{Channel: "zero", Time: 5, Nanos: 17},
		reading.Value{Channel: "empty", Time: 6, Text: reading.EmptyText},
		reading.Value{Channel: "long", Time: 7, Number: 1 << 53, Residue: 1},
	), withReadings(2))
	f.wantRows([]string{"time", "nanos", "channel", "text", "digits"}, "[5 17 zero <null> <null>]", "[6 0 empty  <null>]", "[7 0 long <null> 9007199254740993]")
	if values := f.rows("value"); values[0][0].IsNull() || !values[1][0].IsNull() || values[2][0].Double() != 1<<53 {
		f.t.Errorf("the values are %v", values)
	}
}

func s3Names(f s3Folder) {
	batch := messages(1, 3)
	midnight := time.Date(2025, 1, 1, 1, 0, 0, 0, time.FixedZone("CET", 3600))
	batch[0].Time, batch[1].Time, batch[2].Time = midnight.Add(-time.Millisecond), midnight, midnight
	f.deliver(nil, batch...)
	f.deliver(nil, batch...)
	want := regexp.MustCompile(`^\[.*/date=2024-12-31/235959\.999-[0-9a-f]{32}\.parquet .*/date=2025-01-01/000000\.000-[0-9a-f]{32}\.parquet]$`)
	if names := f.objects(); len(names) != 2 || !want.MatchString(fmt.Sprint(names)) {
		f.t.Errorf("a batch and its repeat made %q", names)
	}

	// Neither a shorter attempt that arrives late nor another route may replace an object.
	f.deliver(nil, batch[:2]...)
	f.config.Route = uniqueName()
	f.deliver(nil, batch...)
	if rows := f.rows("id"); len(rows) != 3+1+3 {
		f.t.Errorf("the objects hold %v", rows)
	}
}

func TestS3Check(t *testing.T) {
	user := destination.Options{Username: "u"}
	runChecks(t, s3.Kind, []checkCase{
		{"s3://bucket", destination.Options{Username: "u", Region: "eu-central-1"}, ""},
		{"s3://bucket/a/b/?endpoint=https://localhost:9000/", user, ""},
		{"s3://bucket?endpoint=http://localhost:9000", user, "https://HOST"},
		{"s3://bucket?endpoint=https://u:p@localhost", user, "https://HOST"},
		{"s3://localhost:9000/bucket", user, "bucket's name"},
		{"s3://bucket/a/../b", user, "the folder"},
		{"s3://bucket", destination.Options{}, "access key"},
		{"s3://bucket", destination.Options{Username: "u", Region: "a/b"}, "region must be"},
	})
}
