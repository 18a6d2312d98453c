package destinationtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/integration/route/kafka"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/routedb"
)

const (
	kafkaPartitions = 3
	kafkaLimit      = 20_000 // the topic's max.message.bytes
	kafkaPassword   = "not-a-secret"
)

// A kafkaTopic is a fixture with a client of its own.
type kafkaTopic struct {
	fixture
	name    string
	options []kgo.Opt
	client  *kgo.Client
	fake    *kfake.Cluster // nil with a real broker
}

// newTopic makes a topic on three brokers of kfake or, if KEEPMQ_TEST_KAFKA is kafka://USER:PASSWORD@localhost:PORT, on that
// cluster. It must take SASL PLAIN over TLS, with a certificate from the authority in the file KEEPMQ_TEST_KAFKA_CA.
func newTopic(t *testing.T) kafkaTopic {
	address := os.Getenv("KEEPMQ_TEST_KAFKA")
	if address == "" {
		return newFakeTopic(t)
	}
	return topicAt(t, require.Value(url.Parse(address)), string(require.Value(os.ReadFile(os.Getenv("KEEPMQ_TEST_KAFKA_CA")))))
}

// newKcatTopic is newTopic without SASL on kfake, which does not offer the old handshake that librdkafka looks for.
func newKcatTopic(t *testing.T) kafkaTopic {
	if os.Getenv("KEEPMQ_TEST_KAFKA") != "" {
		return newTopic(t)
	}
	cluster := require.Value(kfake.NewCluster(kfake.NumBrokers(3), kfake.TLS(routedb.ServerTLS())))
	t.Cleanup(cluster.Close)
	return topicAt(t, &url.URL{Host: cluster.ListenAddrs()[0]}, routedb.Keys().Certificate)
}

// newFakeTopic is for tests that configure the cluster, or make it fail.
func newFakeTopic(t *testing.T, options ...kfake.Opt) kafkaTopic {
	options = append(options, kfake.NumBrokers(3), kfake.TLS(routedb.ServerTLS()), kfake.EnableSASL(), kfake.Superuser("PLAIN", "admin", kafkaPassword))
	cluster := require.Value(kfake.NewCluster(options...))
	t.Cleanup(cluster.Close)
	k := topicAt(t, &url.URL{Host: cluster.ListenAddrs()[0], User: url.UserPassword("admin", kafkaPassword)}, routedb.Keys().Certificate)
	k.fake = cluster
	return k
}

func topicAt(t *testing.T, broker *url.URL, ca string) kafkaTopic {
	k := kafkaTopic{name: uniqueName()}
	k.fixture = fixture{t: t, kind: kafka.Kind, config: newConfig("kafka://" + broker.Host + "/" + k.name)}
	password, _ := broker.User.Password()
	k.config.Options = destination.Options{Username: broker.User.Username(), CA: ca}
	k.config.Secret = secret.New(password)
	k.options = []kgo.Opt{
		kgo.SeedBrokers(broker.Host), kgo.DialTLSConfig(require.Value(k.config.TLS())), kgo.DefaultProduceTopic(k.name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
	if broker.User != nil {
		k.options = append(k.options, kgo.SASL(plain.Auth{User: broker.User.Username(), Pass: password}.AsMechanism()))
	}
	k.client = k.newClient()

	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: k.name, NumPartitions: kafkaPartitions, ReplicationFactor: -1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "max.message.bytes", Value: new(fmt.Sprint(kafkaLimit))}},
	}}
	require.OK(t, kerr.ErrorForCode(require.Value(request.RequestWith(limited(t), k.client)).Topics[0].ErrorCode))
	k.spoil = func(m *destination.Message) { m.Payload = make([]byte, kafkaLimit) }
	k.arrived = func() (all []arrival) {
		for _, r := range k.records() {
			a := arrival{Topic: header(r, "mqtt-topic"), Device: strings.TrimPrefix(string(r.Key), "pump:"), Millis: r.Timestamp.UnixMilli()}
			require.OK(t, json.Unmarshal(r.Value, &a))
			all = append(all, a)
		}
		return all
	}
	return k
}

func (k kafkaTopic) newClient(options ...kgo.Opt) *kgo.Client {
	client := require.Value(kgo.NewClient(append(options, k.options...)...))
	k.t.Cleanup(client.Close)
	return client
}

func (k kafkaTopic) produce(records ...*kgo.Record) {
	k.t.Helper()
	require.OK(k.t, k.client.ProduceSync(limited(k.t), records...).FirstErr())
}

// records returns what is committed. It reads up to a marker that it adds to each partition, so it fails if a transaction was left open.
func (k kafkaTopic) records() (all []*kgo.Record) {
	k.t.Helper()
	marker := uniqueName()
	for partition := range int32(kafkaPartitions) {
		k.produce(&kgo.Record{Partition: partition, Key: []byte("marker"), Value: []byte(marker)})
	}
	reader := k.newClient(kgo.ConsumeTopics(k.name), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond))
	ctx := limited(k.t)
	for ended := 0; ended < kafkaPartitions; {
		fetches := reader.PollFetches(ctx)
		require.OK(k.t, fetches.Err())
		for _, r := range fetches.Records() {
			if string(r.Value) == marker {
				ended++
			} else if string(r.Key) != "marker" {
				all = append(all, r)
			}
		}
	}
	return all
}

func header(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

// kcat runs librdkafka's client on the topic.
func (k kafkaTopic) kcat(input string, arguments ...string) string {
	k.t.Helper()
	folder := k.t.TempDir()
	settings := "security.protocol=ssl\n"
	if user := k.config.Options.Username; user != "" {
		settings = fmt.Sprintf("security.protocol=sasl_ssl\nsasl.mechanism=PLAIN\nsasl.username=%s\nsasl.password=%s\n", user, k.config.Secret.Reveal())
	}
	settings += "ssl.ca.location=" + writeFile(k.t, folder, "ca.pem", k.config.Options.CA) + "\n"
	arguments = append([]string{"-F", writeFile(k.t, folder, "kcat.conf", settings), "-b", k.config.URL.Host, "-t", k.name}, arguments...)
	command := exec.CommandContext(limited(k.t), testtool.Path(k.t, "kcat"), arguments...)
	var complaints strings.Builder
	command.Stdin, command.Stderr = strings.NewReader(input), &complaints
	out, err := command.Output()
	if err != nil {
		k.t.Fatalf("kcat: %v: %s", err, &complaints)
	}
	return string(out)
}

func TestKafkaContract(t *testing.T) {
	t.Parallel()
	contract(t, func(t *testing.T) fixture { return newTopic(t).fixture })
}

// Another client sees the key, the headers and the payload, and nothing of a transaction that failed.
func TestKafkaRecordsInKcat(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	k := newKcatTopic(t)
	d, _ := k.open()
	large := message(4)
	k.spoil(&large)
	failing := destination.Batch{Messages: []destination.Message{message(7), large}, Reject: func(context.Context, []destination.Rejection) error {
		return errs.E(errs.Unavailable, "the disk is full")
	}}
	k.wantError(d.Write(limited(t), failing), "disk")

	full := withPayload(1, "ü")
	full.Retain = true
	full.Properties = destination.Properties{ContentType: "a/b", ResponseTopic: "back", CorrelationData: []byte("c"), User: []mqtt.UserProperty{
		{Key: "k", Value: "1"}, {Key: "k"}, {Key: "KeepMQ-Device", Value: "another"},
	}}
	empty := message(4)
	empty.Payload = nil
	k.deliver(nil, full, empty)
	common := ",keepmq-route=" + k.config.Route + ",keepmq-device-type=pump,keepmq-device=d1,mqtt-topic=site/d1,mqtt-qos=1"
	want := "pump:d1|2|ü|keepmq-id=m1" + common + ",mqtt-retain=true,content-type=a/b,mqtt-response-topic=back,mqtt-correlation-data=c," +
		"k=1,k=,mqtt-user-KeepMQ-Device=another\npump:d1|0||keepmq-id=m4" + common + "\n"
	if got := k.kcat("", "-C", "-e", "-X", "isolation.level=read_committed", "-f", `%k|%S|%s|%h\n`); got != want {
		t.Errorf("kcat read\n%s\nwant\n%s", got, want)
	}
}

// Java's clients and librdkafka's murmur2 choose the same partition for a key.
func TestKafkaPartitionsLikeOthers(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	k := newKcatTopic(t)
	var batch []destination.Message
	input := ""
	for n := range 12 {
		m := message(n)
		m.Topic, m.Type, m.Device = fmt.Sprint("hall/", n), "", ""
		batch = append(batch, m)
		input += m.Topic + "=kcat\n"
	}
	k.deliver(nil, batch...)
	k.kcat(input, "-P", "-K", "=", "-X", "partitioner=murmur2")
	places := map[string]bool{}
	records := k.records()
	for _, r := range records {
		places[fmt.Sprint(string(r.Key), " in ", r.Partition)] = true
	}
	if len(records) != 24 || len(places) != 12 {
		t.Errorf("%d records went to %v", len(records), places)
	}
}

func TestKafkaSASL(t *testing.T) {
	t.Parallel()
	for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
		k := newFakeTopic(t, kfake.Superuser(mechanism, "route", kafkaPassword))
		k.config.Options.Username, k.config.Options.SASL = "route", strings.ToLower(mechanism)
		k.deliver(nil, message(1))
		k.holds(message(1))
		wrongSecret(t, k.fixture)
	}
}

// The manual's ACLs are enough. Without the right to read the topic's limit, the broker's refusals tell what is too large.
func TestKafkaLeastRights(t *testing.T) {
	t.Parallel()
	allow := func(resource kmsg.ACLResourceType, prefix string, operation kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: resource, Name: prefix, Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: operation, Allow: true}
	}
	acls := []kfake.ACL{
		allow(kmsg.ACLResourceTypeTopic, "t", kmsg.ACLOperationWrite), allow(kmsg.ACLResourceTypeTopic, "t", kmsg.ACLOperationRead),
		allow(kmsg.ACLResourceTypeGroup, "keepmq-", kmsg.ACLOperationRead), allow(kmsg.ACLResourceTypeTransactionalId, "keepmq-", kmsg.ACLOperationWrite),
	}
	k := newFakeTopic(t, kfake.EnableACLs(), kfake.User("PLAIN", "route", kafkaPassword, acls...), kfake.User("PLAIN", "less", kafkaPassword, acls[:3]...))
	k.config.Options.Username = "route"
	k.spoil = func(m *destination.Message) {
		m.Payload = nil
		for len(m.Payload) < 2*kafkaLimit {
			m.Payload = append(m.Payload, uniqueName()...) // hard to compress
		}
	}
	rejects(t, k.fixture)
	k.config.Options.Username = "less"
	k.failsToOpen("write the transactional id keepmq-")
}

// Small records never add up to a batch that is too large, and a limit that is raised takes effect.
func TestKafkaLimit(t *testing.T) {
	t.Parallel()
	k := newFakeTopic(t)
	d, _ := k.open()
	var batch []destination.Message
	for size := kafkaLimit - 400; size < kafkaLimit; size += 10 {
		batch = append(batch, withPayload(1, strings.Repeat("x", size)))
	}
	reasons := k.write(d, 1, batch...)
	if reasons[0] != "" || !strings.Contains(reasons[len(batch)-1], "the topic takes 20000") || len(k.records()) != len(batch)-len(reasons) {
		t.Errorf("rejected: %v", reasons)
	}

	request := kmsg.NewPtrAlterConfigsRequest()
	request.Resources = []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: k.name,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: new("5000000")}},
	}}
	require.Value(request.RequestWith(limited(t), k.client))
	large := withPayload(2, strings.Repeat("x", 2<<20))
	k.wantError(d.Write(limited(t), destination.Batch{Messages: []destination.Message{large}}), "has changed")
	k.deliver(nil, large)
}

// validate has the brokers refuse each batch with a record whose value is "bad", as a topic with a schema does.
// It returns the number of batches that they have refused.
func (k kafkaTopic) validate() *atomic.Int64 {
	refused := new(atomic.Int64)
	k.fake.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		k.fake.KeepControl()
		request := r.(*kmsg.ProduceRequest)
		sent := request.Topics[0].Partitions[0] // each broker leads one
		batch := &kmsg.FetchResponseTopicPartition{RecordBatches: sent.Records}
		decoded, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, batch, kgo.DefaultDecompressor(), nil)
		if !slices.ContainsFunc(decoded.Records, func(r *kgo.Record) bool { return string(r.Value) == "bad" }) {
			return nil, nil, false
		}
		refused.Add(1)
		response := request.ResponseKind().(*kmsg.ProduceResponse)
		response.Topics = []kmsg.ProduceResponseTopic{{
			Topic:      k.name,
			Partitions: []kmsg.ProduceResponseTopicPartition{{Partition: sent.Partition, ErrorCode: kerr.InvalidRecord.Code}},
		}}
		return response, nil, true
	})
	for partition := range int32(kafkaPartitions) {
		require.OK(k.t, k.fake.MoveTopicPartition(k.name, partition, partition))
	}
	return refused
}

// Each bad record of a batch that has little else costs about one request, and the good ones keep their order.
func TestKafkaManyBadRecords(t *testing.T) {
	t.Parallel()
	k := newFakeTopic(t)
	refused := k.validate()
	batch := messages(1, 1000)
	var good []destination.Message
	want := map[int]string{}
	for i := range batch {
		if i%200 >= 190 {
			good = append(good, batch[i])
			continue
		}
		batch[i].Payload = []byte("bad")
		want[i] = "INVALID_RECORD"
	}
	k.deliver(want, batch...)
	k.holds(good...)
	if n := refused.Load(); n > 1100 {
		t.Errorf("%d bad records took %d requests", len(want), n)
	}
}

func TestKafkaLeadersMove(t *testing.T) {
	t.Parallel()
	k := newFakeTopic(t)
	d, _ := k.open()
	for round := range 4 {
		k.write(d, round*10+10, messages(round*10+1, round*10+10)...)
		k.fake.ShufflePartitionLeaders()
		k.fake.RehashCoordinators()
	}
	k.holds(messages(1, 40)...)
	k.wantPosition(at(40))
}

// A broker that the cluster names needs the operator's permission, like the one in the URL.
func TestKafkaAdvertisedBrokers(t *testing.T) {
	t.Parallel()
	k := newFakeTopic(t)
	for partition := range int32(kafkaPartitions) {
		require.OK(t, k.fake.MoveTopicPartition(k.name, partition, 1))
	}
	refused := k.fake.ListenAddrs()[1]
	k.config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == refused {
			return nil, errs.E(errs.Denied, "not allowed")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	d := k.kind.New(k.config)
	defer k.close(d)
	_, err := d.Open(limited(t))
	if err == nil {
		err = d.Write(limited(t), destination.Batch{Messages: messages(1, 3)})
	}
	k.wantError(err, "broker "+refused+": not allowed")
}

func TestKafkaCreatesNoTopic(t *testing.T) {
	t.Parallel()
	k := newFakeTopic(t, kfake.AllowAutoTopicCreation())
	k.config.URL.Path = "/mistyped"
	k.failsToOpen("no topic mistyped")
}

func TestKafkaCheck(t *testing.T) {
	user := destination.Options{Username: "u"}
	runChecks(t, kafka.Kind, []checkCase{
		{"kafka://localhost/a.b-c_d?broker=localhost:1&broker=[::1]:2", user, ""},
		{"kafka://localhost:9093", user, "name a topic"},
		{"kafka://localhost/a/b", user, "name a topic"},
		{"kafka://localhost/a?broker=localhost/b", user, "broker=HOST:PORT"},
		{"kafka://localhost/a", destination.Options{}, "both a username and a secret"},
		{"kafka://localhost/a", destination.Options{Username: "u", SASL: "gssapi"}, "scram-sha-512"},
		{"kafka://localhost/a", destination.Options{Username: "u", Table: "t"}, "no option table"},
		{"kafka://localhost/a", destination.Options{Username: "u", Delivery: "twice"}, "delivery must be"},
		{"kafka://localhost/a", destination.Options{Username: "u", Scope: "s"}, "need sasl oauthbearer"},
		{"kafka://localhost/a", destination.Options{Username: "u", SASL: "oauthbearer"}, "needs token_url"},
		{"kafka://localhost/a", destination.Options{Username: "u", SASL: "oauthbearer", TokenURL: "http://localhost"}, "https://HOST"},
		{"kafka://localhost/a", destination.Options{Username: "u", SASL: "oauthbearer", TokenURL: "https://u:p@localhost"}, "without a user"},
		{"kafka://localhost/a", destination.Options{SASL: "oauthbearer", Extensions: "auth=x"}, "extensions must"},
		{"kafka://localhost/a", destination.Options{Certificate: routedb.Keys().Certificate}, "needs its private key"},
		{"kafka://localhost/a", destination.Options{Certificate: routedb.Keys().Certificate + routedb.Keys().Key}, "must not hold a private key"},
	})
}
