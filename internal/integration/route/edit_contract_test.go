package route

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/integration/route/destination"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// An editContract is what every destination must keep while its route "out" is edited: each acknowledged
// message arrives, and only once if the destination has transactions. The payloads are rising numbers.
type editContract struct {
	*fixture
	topics  []string        // below site/, one in each partition
	arrived func() []string // the payloads at the destination
	once    bool
	sent    int
}

func (c *editContract) check() {
	c.editsDuringTraffic()
	c.editsDuringABacklog()
}

func (c *editContract) publishSome(n int) {
	for range n {
		c.publish(c.topics[c.sent%len(c.topics)], strconv.Itoa(c.sent))
		c.sent++
	}
}

// traffic publishes until stop is called.
func (c *editContract) traffic() (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for range 5000 {
			select {
			case <-stopped:
				return
			default:
			}
			name, _ := topic.ParseName(c.topics[c.sent%len(c.topics)]) // they are valid
			from := auth.Principal{Org: ours, Kind: auth.User, ID: "fleet"}
			m := engine.Message{Org: ours, Topic: name, Payload: []byte(strconv.Itoa(c.sent)), QoS: 1, From: from}
			done := make(chan error, 1)
			c.engine.Publish(c.t.Context(), &m, func(err error) { done <- err })
			if err := <-done; err != nil {
				c.t.Error(err)
				return
			}
			c.sent++
		}
	})
	return func() {
		close(stopped)
		running.Wait()
	}
}

// Every one of these settings takes all the messages.
func (c *editContract) editsDuringTraffic() {
	stop := sync.OnceFunc(c.traffic())
	defer stop()
	for _, change := range []Change{
		{Where: new("$ >= 0")}, {From: new("site/+/+/data")}, {Transform: new("$ + 0")}, {},
		{From: new("site/#"), Where: new(""), Transform: new("")},
	} {
		before := c.await("out", func(delivery.Status) bool { return true })
		c.update("out", change)
		c.await("out", func(s delivery.Status) bool { return s.Delivered > before.Delivered || s.Lag == 0 })
	}
	c.setPaused(true)
	c.setPaused(false)
	stop()
	c.countAll()
}

// Each edit would leave out, or fail, the messages that wait at its time.
func (c *editContract) editsDuringABacklog() {
	c.setPaused(true)
	c.publishSome(12)
	c.update("out", Change{Where: new("$ >= " + strconv.Itoa(c.sent))})
	c.publishSome(12)
	c.update("out", Change{Where: new(`quality = "good"`)}) // a mistake
	c.publishSome(12)
	c.update("out", Change{Where: new("")})
	c.stop()
	c.run(c.cfg)
	c.publishSome(12)
	c.update("out", Change{Transform: new("litres")})
	c.update("out", Change{From: new("elsewhere/#"), Where: new("false")})
	c.setPaused(false)
	c.countAll()
}

func (c *editContract) countAll() {
	c.t.Helper()
	s := c.await("out", idle)
	got := c.arrived()
	slices.Sort(got)
	if !c.once {
		got = slices.Compact(got)
	}
	want := numbers(0, c.sent)
	slices.Sort(want)
	if !slices.Equal(got, want) || s.Filtered+s.Rejected+s.Dropped() > 0 {
		c.t.Fatalf("%d of %d messages arrived; status %+v", len(got), len(want), s)
	}
}

// relayed returns what the route "relay" has brought to the receiver, once that has every number.
func (c *editContract) relayed() []string {
	c.await("relay", func(s delivery.Status) bool {
		distinct := slices.Compact(slices.Sorted(slices.Values(c.payloads())))
		return idle(s) && len(distinct) >= c.sent
	})
	return c.payloads()
}

func TestEditsOnTheWayToAWebService(t *testing.T) {
	inThreePartitions(t, func(f *fixture, topics []string) {
		f.create("out", f.toReceiver("site/#"))
		c := editContract{fixture: f, topics: topics, arrived: f.payloads}
		c.check()
	})
}

func TestEditsOnTheWayToATopic(t *testing.T) {
	f := start(t)
	f.create("out", Spec{From: "site/#", To: "topic:copy/{topic}"})
	f.create("relay", f.toReceiver("copy/#"))
	c := editContract{fixture: f, topics: []string{meter1}}
	c.arrived = c.relayed
	c.check()
}

func TestEditsOnTheWayToKafka(t *testing.T) {
	testtier.Mark(t, testtier.Slow)
	f := start(t)
	address, _ := f.kafka()
	options := destination.Options{CA: f.ca}
	f.create("out", Spec{From: "site/#", To: address, Options: options})
	c := editContract{fixture: f, topics: []string{meter1}, once: true}
	c.arrived = func() []string { return f.inKafka(address, c.sent) }
	c.check()
}

func editsIntoPostgres(db table) {
	db.inCluster()
	c := editContract{fixture: db.fixture, topics: db.divide(2), once: true}
	c.arrived = func() []string {
		return strings.Fields(db.value(`SELECT string_agg(payload::text, ' ') FROM messages`))
	}
	c.check()
}

// inKafka returns the committed records of the topic, once there are at least n.
func (f *fixture) inKafka(address string, n int) (all []string) {
	f.t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(f.receiver.Certificate())
	consumer, err := kgo.NewClient(
		kgo.SeedBrokers(strings.TrimSuffix(strings.TrimPrefix(address, "kafka://"), "/t")), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	require.OK(f.t, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	for len(all) < n && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { all = append(all, string(r.Value)) })
	}
	return all
}
