package destinationtest

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/framework/faultproxy"
)

func (k kafkaTopic) newSource() destination.Source {
	s := k.kind.NewSource(k.config)
	k.t.Cleanup(func() {
		if err := s.Close(); err != nil {
			k.t.Error(err)
		}
	})
	return s
}

func (k kafkaTopic) openSource() destination.Source {
	k.t.Helper()
	s := k.newSource()
	require.OK(k.t, s.Open(limited(k.t)))
	return s
}

// read checks that the next records have these payloads, in any order.
func (k kafkaTopic) read(s destination.Source, want ...string) (all []destination.Record) {
	k.t.Helper()
	var got []string
	for len(all) < len(want) {
		records, err := s.Read(limited(k.t))
		require.OK(k.t, err)
		for _, r := range records {
			all = append(all, r)
			got = append(got, string(r.Payload))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		k.t.Fatalf("read %q, want %q", got, want)
	}
	return all
}

func (k kafkaTopic) commit(s destination.Source) {
	k.t.Helper()
	require.OK(k.t, s.Commit(limited(k.t)))
}

func TestKafkaSourceCommitsOnlyWhatIsKept(t *testing.T) {
	t.Parallel()
	k := newTopic(t)
	k.produce(kgo.StringRecord("before the route"))
	k.openSource()
	k.produce(kgo.StringRecord("a"), &kgo.Record{Partition: 2, Value: []byte("b")}) // while the route is down

	first := k.read(k.openSource(), "a", "b")
	s := k.openSource()
	again := k.read(s, "a", "b")
	if first[0].ID == first[1].ID || first[0].ID != again[0].ID && first[0].ID != again[1].ID {
		t.Errorf("the ids differ between %v and %v", first, again)
	}
	k.commit(s)

	aborting := k.newClient(kgo.TransactionalID(uniqueName()))
	ctx := limited(t)
	require.OK(t, errors.Join(aborting.BeginTransaction(), aborting.ProduceSync(ctx, kgo.StringRecord("aborted")).FirstErr(),
		aborting.EndTransaction(ctx, kgo.TryAbort)))
	k.produce(kgo.StringRecord("c"))
	k.read(k.openSource(), "c")
}

func TestKafkaSourceHeaders(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	t.Parallel()
	k := newKcatTopic(t)
	s := k.openSource()
	k.kcat("pump:7=stop\n", "-P", "-K", "=", "-H", "mqtt-topic=cmd/7", "-H", "Content-Type=text/plain", "-H", "by=me")
	r := k.read(s, "stop")[0]
	want := destination.Properties{ContentType: "text/plain", User: []mqtt.UserProperty{{Key: "by", Value: "me"}}}
	if r.Key != "pump:7" || r.Topic != "cmd/7" || !reflect.DeepEqual(r.Properties, want) {
		t.Errorf("read %+v", r)
	}

	out := k.fixture
	out.config.Route = uniqueName()
	m := withPayload(1, "round trip")
	m.Properties = destination.Properties{ResponseTopic: "back", CorrelationData: []byte{0}, User: []mqtt.UserProperty{{Key: "mqtt-topic", Value: "other"}}}
	out.deliver(nil, m)
	r = k.read(s, "round trip")[0]
	if r.Topic != m.Topic || !reflect.DeepEqual(r.Properties, m.Properties) {
		t.Errorf("read %+v", r)
	}
}

func TestKafkaSourceReadsNewPartitionFromItsStart(t *testing.T) {
	t.Parallel()
	k := newFakeTopic(t)
	k.openSource()
	request := kmsg.NewPtrCreatePartitionsRequest()
	request.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: k.name, Count: kafkaPartitions + 1}}
	require.Value(request.RequestWith(limited(t), k.client))
	k.client = k.newClient() // which knows of the partition
	k.produce(&kgo.Record{Partition: kafkaPartitions, Value: []byte("new")})
	k.read(k.openSource(), "new")
}

func TestKafkaSourceReportsDeletedRecords(t *testing.T) {
	t.Parallel()
	k := newFakeTopic(t)
	k.openSource()
	k.produce(kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"))
	require.OK(t, k.fake.DeleteRecords(k.name, 0, 2))
	err := k.newSource().Open(limited(t))
	k.wantError(err, "deleted up to 2 records")
	if !errors.Is(err, destination.Lost(2)) {
		t.Errorf("%v does not count them", err)
	}
	k.read(k.openSource(), "c")
}

func TestKafkaSourceBehindFaults(t *testing.T) {
	t.Parallel()
	k := newTopic(t)
	faulty := k
	var proxy *faultproxy.Proxy
	faulty.fixture, proxy = k.through()
	s := faulty.openSource()
	k.produce(kgo.StringRecord("a"))
	k.read(s, "a")
	proxy.Cut()
	k.produce(kgo.StringRecord("b"))
	k.read(s, "b")

	ctx, cancel := context.WithCancel(limited(t))
	defer cancel()
	proxy.Hang(faultproxy.Requests)
	proxy.Before(1, faultproxy.Requests, cancel)
	k.wantError(s.Commit(ctx), "did not answer in time")
	k.read(k.openSource(), "a", "b")
}

func TestKafkaSourceReadsRecreatedTopicFromItsStart(t *testing.T) {
	t.Parallel()
	k := newFakeTopic(t)
	s := k.openSource()
	k.produce(kgo.StringRecord("old"))
	old := k.read(s, "old")
	k.commit(s)
	deletion := kmsg.NewPtrDeleteTopicsRequest()
	deletion.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &k.name}}
	require.Value(deletion.RequestWith(limited(t), k.client))
	creation := kmsg.NewPtrCreateTopicsRequest()
	creation.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: k.name, NumPartitions: kafkaPartitions, ReplicationFactor: -1}}
	require.Value(creation.RequestWith(limited(t), k.client))
	k.client = k.newClient()
	k.produce(kgo.StringRecord("a"), kgo.StringRecord("b"))
	k.commit(s) // too late, and so for the wrong topic

	k.wantError(k.newSource().Open(limited(t)), "created again")
	if first := k.read(k.openSource(), "a", "b")[0]; first.ID == old[0].ID {
		t.Errorf("two records have the id %s", first.ID)
	}
}
