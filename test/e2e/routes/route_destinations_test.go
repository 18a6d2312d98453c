package routes

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

// A destinationFixture is a routeFixture whose route goes elsewhere than to PostgreSQL.
type destinationFixture struct {
	*routeFixture
	proxy *faultproxy.Proxy
	// arrived returns the numbers that the destination has, in order. It does not use the proxy.
	arrived func() []string
}

func newDestinationFixture(t *testing.T) *destinationFixture {
	d := fixture.New(t, filepath.Join(t.TempDir(), "data"), allowRoutes(t)...)
	return &destinationFixture{routeFixture: &routeFixture{Installation: d}, proxy: faultproxy.New(t)}
}

// forward returns the proxy's address for a server.
func (d *destinationFixture) forward(address string) string {
	forwarded, err := d.proxy.Forward(address)
	require.OK(d.T, err)
	return forwarded
}

func (d *destinationFixture) createRoute(to, ca, username, password string) {
	route := map[string]string{"name": "archive", "from": "t", "to": to, "ca": ca, "username": username, "password": password}
	d.API.Call(http.MethodPost, "/orgs/plain1/route-checks", route, nil)
	distrusting := maps.Clone(route)
	delete(distrusting, "ca")
	if err := d.API.Do(http.MethodPost, "/orgs/plain1/route-checks", distrusting, nil); err == nil {
		d.T.Error("the test of the connection passes without the CA")
	}
	d.API.Call(http.MethodPost, "/orgs/plain1/routes", route, nil)
}

// hurry waits until the backlog is empty or stop is set. A retry ends the route's waits, such as S3's minute for a file to fill.
func (d *destinationFixture) hurry(stop *atomic.Bool) {
	d.T.Helper()
	d.Await("the backlog is empty", func() bool {
		s := d.status()
		if stop.Load() || s.State == "running" && s.Lag == 0 {
			return true
		}
		d.API.Call(http.MethodPost, archivePath+"/retry", map[string]string{}, nil)
		return false
	})
}

func (d *destinationFixture) hasAcknowledged() {
	d.T.Helper()
	d.hurry(new(atomic.Bool))
	if got := d.arrived(); !slices.Equal(got, d.acked) {
		d.T.Fatalf("the destination has %v, want %v", got, d.acked)
	}
	if s := d.status(); s.Failed != 0 {
		d.T.Fatalf("status %+v", s)
	}
}

// atEveryAnswer holds back each answer of a write in turn, up to the one which says that the messages are stored.
// Each time it publishes more, calls fault and cuts the connection, and then everything must arrive.
func (d *destinationFixture) atEveryAnswer(fault func()) {
	d.T.Helper()
	d.hasAcknowledged()
	answer := 1
	for range 50 {
		before := len(d.acked)
		var hung atomic.Bool
		d.proxy.Before(answer, faultproxy.Replies, func() {
			d.proxy.Hang(faultproxy.Replies)
			hung.Store(true)
		})
		d.number(3)
		d.hurry(&hung)
		if !hung.Load() { // the number of answers varies with how they are split, and with new connections
			d.proxy.Resume()
			answer = 1
			continue
		}
		stored := len(d.arrived()) > before
		d.number(10)
		fault()
		d.proxy.Cut()
		d.proxy.Resume()
		d.hasAcknowledged()
		if stored {
			return
		}
		answer++
	}
	d.T.Fatal("no answer came after the messages were stored")
}

func (d *destinationFixture) crash() {
	d.Server.Kill()
	d.Start()
}

// A proxiedListener has a broker name the proxy as its address.
type proxiedListener struct {
	net.Listener
	proxy net.Addr
}

func (l proxiedListener) Addr() net.Addr { return l.proxy }

func TestRouteToKafkaDeliversExactlyOnce(t *testing.T) {
	t.Parallel()
	d := newDestinationFixture(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.OK(t, err)
	broker := listener.Addr().String()
	proxied := proxiedListener{listener, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(d.forward(broker)))}
	listen := func(string, string) (net.Listener, error) { return proxied, nil }
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(listen), kfake.TLS(routedb.ServerTLS()), kfake.SeedTopics(1, "numbers"))
	require.OK(t, err)
	t.Cleanup(cluster.Close)

	d.arrived = func() []string { return readCommitted(d.Installation, broker, "numbers") }
	d.createRoute(fmt.Sprint("kafka://", proxied.Addr(), "/numbers"), routedb.Keys().Certificate, "", "")
	d.atEveryAnswer(d.crash)
}

// readCommitted returns the values in a topic of one partition, up to the first transaction that is still open.
func readCommitted(d *fixture.Installation, broker, topic string) (values []string) {
	dialer := tls.Dialer{Config: routedb.ClientTLS()}
	pastProxy := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, network, broker)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.Dialer(pastProxy), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(50*time.Millisecond))
	require.OK(d.T, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(d.T.Context(), fixture.Timeout)
	defer cancel()

	latest := kmsg.NewListOffsetsRequestTopicPartition()
	latest.Timestamp = -1
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = 1 // read_committed
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{latest}}}
	response, err := request.RequestWith(ctx, client)
	require.OK(d.T, err)
	end := response.Topics[0].Partitions[0].Offset
	for next := int64(0); next < end; {
		fetches := client.PollFetches(ctx)
		require.OK(d.T, fetches.Err())
		for _, r := range fetches.Records() {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		}
	}
	return values
}

// A repeat overwrites its point, so each message shows once.
func TestRouteToInfluxDBLosesNothing(t *testing.T) {
	t.Parallel()
	influx := routedb.StartInflux(t)
	d := newDestinationFixture(t)
	_, err := influx.Query(t.Context(), "", "CREATE DATABASE plant")
	require.OK(t, err)
	d.arrived = func() (numbers []string) {
		rows, err := influx.Query(t.Context(), "plant", "SELECT value FROM readings")
		require.OK(t, err)
		for _, row := range rows {
			numbers = append(numbers, fmt.Sprint(row[1]))
		}
		return sortNumbers(numbers)
	}
	d.createRoute("influxdb://"+d.forward(influx.Address)+"/plant", routedb.Keys().Certificate, routedb.InfluxUser, routedb.InfluxPassword)
	d.atEveryAnswer(func() {})
	d.atEveryAnswer(d.crash)
}

// Files may share a message, which then has the same id in each.
func TestRouteToS3LosesNothing(t *testing.T) {
	t.Parallel()
	d := newDestinationFixture(t)
	s3, address, _ := d.MinIO()
	type row struct {
		ID      string `parquet:"id"`
		Payload string `parquet:"payload,optional"`
	}
	d.arrived = func() (numbers []string) {
		seen := map[row]bool{}
		for object := range s3.ListObjectsIter(t.Context(), "bucket", minio.ListObjectsOptions{Recursive: true}) {
			require.OK(t, object.Err)
			file := d.download(s3, object.Key)
			rows, err := parquet.Read[row](file, file.Size())
			require.OK(t, err)
			for _, r := range rows {
				if !seen[r] {
					numbers = append(numbers, r.Payload)
				}
				seen[r] = true
			}
		}
		return sortNumbers(numbers)
	}
	d.createRoute("s3://bucket/numbers?endpoint=https://"+d.forward(address), d.Read("public.crt"), "tester", "not-a-secret")
	d.atEveryAnswer(func() {})
	d.atEveryAnswer(d.crash)
}

func (d *destinationFixture) download(s3 *minio.Client, key string) *bytes.Reader {
	object, err := s3.GetObject(d.T.Context(), "bucket", key, minio.GetObjectOptions{})
	require.OK(d.T, err)
	data, err := io.ReadAll(object)
	require.OK(d.T, err)
	require.OK(d.T, object.Close())
	return bytes.NewReader(data)
}

// sortNumbers sorts whole numbers by their value.
func sortNumbers(numbers []string) []string {
	slices.Sort(numbers)
	slices.SortStableFunc(numbers, func(a, b string) int { return len(a) - len(b) })
	return numbers
}
