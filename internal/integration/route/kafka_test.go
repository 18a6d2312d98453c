package route

import (
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
)

// kafka returns the URL of a topic, on a broker with the receiver's certificate.
func (f *fixture) kafka() (string, *kfake.Cluster) {
	config := f.receiver.TLS.Clone()
	config.NextProtos = nil
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(config), kfake.SeedTopics(1, "t"))
	require.OK(f.t, err)
	f.t.Cleanup(cluster.Close)
	return "kafka://" + cluster.ListenAddrs()[0] + "/t", cluster
}

func TestThroughKafkaAndBack(t *testing.T) {
	f := start(t)
	address, _ := f.kafka()
	options := destination.Options{CA: f.ca}
	f.create("in", Spec{From: address, To: "topic:cmd/{device}", Where: "$ > 1", Options: options})
	f.await("in", idle)
	f.create("out", Spec{From: "site/#", To: address, Options: options})
	f.create("commands", f.toReceiver("cmd/#"))
	f.publish(meter1, "1", "2")
	f.await("commands", func(s delivery.Status) bool { return s.Delivered == 1 })
	if d := f.has("2")[0]; d.Topic != "cmd/m1" {
		t.Errorf("got %+v", d)
	}
}

func TestLoopThroughKafkaEnds(t *testing.T) {
	f := start(t)
	address, _ := f.kafka()
	options := destination.Options{CA: f.ca}
	f.create("in", Spec{From: address, To: "topic:{topic}", Options: options})
	f.await("in", idle)
	f.create("out", Spec{From: "site/#", To: address, Options: options})
	f.publish(meter1, "1")
	if s := f.await("out", func(s delivery.Status) bool { return s.Failed == 1 }); s.Delivered != 1 {
		t.Errorf("status %+v", s)
	}
	if reason := f.failures(f.owner, "out")[0].Reason; !strings.Contains(reason, "loop") {
		t.Errorf("reason %q", reason)
	}
}

func TestRecordsThatKafkaDeletesAreCounted(t *testing.T) {
	f := start(t)
	address, cluster := f.kafka()
	options := destination.Options{CA: f.ca}
	f.create("in", Spec{From: address, To: "topic:cmd/{device}", Options: options})
	f.await("in", idle)
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "in", true))
	f.create("out", Spec{From: "site/#", To: address, Options: options})
	f.publish(meter1, "1")
	f.await("out", idle)
	require.OK(t, cluster.DeleteRecords("t", 0, 1))
	require.OK(t, f.SetPaused(t.Context(), f.owner, ours, "in", false))
	f.await("in", func(s delivery.Status) bool { return s.DroppedUnread == 1 && s.Dropped() == 1 })
	f.alerted("route.dropped")
}

// The route remembers its topic through a change and a restart, and so does not take itself for a new one.
func TestLostOffsetsAreReported(t *testing.T) {
	f := start(t)
	address, cluster := f.kafka()
	f.create("in", Spec{From: address, To: "topic:cmd", Options: destination.Options{CA: f.ca}})
	f.await("in", idle)
	f.update("in", Change{To: new("topic:commands")})
	f.stop()
	cluster.ControlKey(kmsg.OffsetFetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return r.ResponseKind(), nil, true
	})
	f.run(f.cfg)
	f.await("in", func(s delivery.Status) bool { return strings.Contains(s.Error, "no longer has the route's offsets") })
	f.alerted("route.dropped")
}

// The position that Kafka has from before a time without transactions is no sign of a loss.
func TestSwitchingDelivery(t *testing.T) {
	f := start(t)
	address, _ := f.kafka()
	options := destination.Options{CA: f.ca}
	f.create("in", Spec{From: address, To: "topic:cmd/{device}", Options: options})
	f.await("in", idle)
	f.create("commands", f.toReceiver("cmd/#"))
	f.create("out", Spec{From: "site/#", To: address, Options: options})
	for i, mode := range []string{destination.ExactlyOnce, destination.AtLeastOnce, ""} {
		if r := f.update("out", Change{Delivery: &mode}); r.ExactlyOnce != (mode != destination.AtLeastOnce) {
			t.Errorf("with %q, ExactlyOnce is %v", mode, r.ExactlyOnce)
		}
		f.publish(meter1, strconv.Itoa(i))
		f.await("commands", func(s delivery.Status) bool { return s.Delivered > uint64(i) })
		if s := f.await("out", idle); s.Dropped()+s.Resent > 0 {
			t.Errorf("with %q, the status is %+v", mode, s)
		}
	}
	f.has("0", "1", "2")
}
