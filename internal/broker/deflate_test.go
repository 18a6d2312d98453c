package broker

import (
	"strconv"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/deflate"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func compressing(p *mqtt.Connect) {
	p.Properties.UserProperties = []mqtt.UserProperty{{Key: deflate.Property}}
}

func TestPacketsInAnEnvelopeAreServedOneByOne(t *testing.T) {
	w := start(t, nil)
	subscriber := w.connect(mqtt.V5, "subscriber", nil)
	subscriber.sub("a", 0)
	run := pub("a", "1", 1, 1).Append(nil, mqtt.V5)
	run = pub("$SYS/forbidden", "2", 1, 2).Append(run, mqtt.V5)
	run = pub("a", "3", 1, 3).Append(run, mqtt.V5)
	envelope := new(deflate.Packer).Pack(run, 1000)

	unasked := w.connect(mqtt.V5, "unasked", nil)
	unasked.raw(envelope)
	unasked.ping() // no acknowledgement comes first

	c := w.connect(mqtt.V5, "agent", compressing)
	c.raw(envelope)
	c.expectAck(mqtt.PUBACK, 1, mqtt.Success)
	c.expectAck(mqtt.PUBACK, 2, mqtt.NotAuthorized)
	c.expectAck(mqtt.PUBACK, 3, mqtt.Success)
	subscriber.receive("a", "1")
	subscriber.receive("a", "3")

	c.send(pub("$deflate", "\xff", 0, 0))
	if code := c.closed(); code != mqtt.MalformedPacket {
		t.Errorf("a broken envelope: %v", code)
	}
}

func TestBatchMayBurstButKeepsTheRate(t *testing.T) {
	limitedBubble(t, quota.Limits{}.With(quota.ClientMessageRate, 10), func(t *testing.T, w *world, log *quota.Log) {
		c := w.connect(mqtt.V5, "agent", compressing)
		var packer deflate.Packer
		send := func(n int) time.Duration {
			began := time.Now()
			var run []byte
			for i := range n {
				run = pub("a", strconv.Itoa(i), 0, 0).Append(run, mqtt.V5)
			}
			c.raw(packer.Pack(run, 10_000))
			c.ping()
			return time.Since(began)
		}
		if took := send(200); took > 0 || len(log.Events(string(testOrg))) > 0 {
			t.Errorf("a batch took %v: %+v", took, log.Events(string(testOrg)))
		}
		if took := send(50); took < 3*time.Second {
			t.Errorf("beyond the burst, 50 messages took %v", took)
		}
	})
}
