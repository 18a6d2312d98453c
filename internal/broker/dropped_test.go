package broker

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

// dropWatch is a broker with small limits, whose user "narrow" may publish only below ok/.
type dropWatch struct {
	*world
	drops chan refusal.Drop
}

func watchDrops(t *testing.T) dropWatch {
	drops := make(chan refusal.Drop, 100)
	w := start(t, func(c *Config) {
		c.Dropped = func(d refusal.Drop) { drops <- d }
		c.Limits = quota.Defaults()
		c.Limits = c.Limits.With(quota.ClientPacket, 4000)
		c.Limits = c.Limits.With(quota.ClientPayload, 1000)
	})
	w.dir.add(testOrg, "narrow", func(s *auth.Spec) { s.Rules = []auth.Rule{{Action: auth.Publish, Filter: filter("ok/#")}} })
	return dropWatch{w, drops}
}

// want checks the next report.
func (w dropWatch) want(t *testing.T, client, topic, remedy string) {
	t.Helper()
	select {
	case d := <-w.drops:
		if d.Org != string(testOrg) || d.Client != client || d.Topic != topic || d.Reason == "" || !strings.Contains(d.Remedy, remedy) {
			t.Errorf("got %+v, want %s on %s with %q", d, client, topic, remedy)
		}
	case <-time.After(time.Minute):
		t.Fatalf("the drop on %s is not reported", topic)
	}
}

func narrow(p *mqtt.Connect) { as(p, testOrg, "narrow") }

func TestEveryRefusedMessageIsReported(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		for qos := range byte(3) {
			for _, c := range []struct {
				topic  string
				size   int
				remedy string
			}{
				{"other", 1, "Allow the client"},
				{"ok/payload", 2000, "limit set --org abc123 client.payload="},
				{"ok/packet", 5000, "limit set --org abc123 client.packet=1048576 client.payload=1048576"},
				{"ok/+", 1, "Correct the topic"},
			} {
				w := watchDrops(t)
				sender := w.connect(v, "sender", narrow)
				sender.publish("ok/first", "is no drop")
				sender.send(pub(c.topic, strings.Repeat("x", c.size), qos, uint16(qos)*7))
				w.want(t, "sender", c.topic, c.remedy)
			}
		}
	})
}

func TestDroppedWillIsReportedUnlessItIsABridgesState(t *testing.T) {
	w := watchDrops(t)
	const state = "$SYS/broker/connection/site/state"
	bridge := w.connect(mqtt.V311, "bridge", willed(0, narrow, func(p *mqtt.Connect) { p.Will.Topic = state }))
	bridge.publish(state, "1")
	w.connect(mqtt.V311, "plug", willed(0, narrow))
	w.want(t, "plug", "will", "Allow the client")
}

func TestMessageAboveTheReceiversMaximumIsReported(t *testing.T) {
	w := watchDrops(t)
	small := w.connect(mqtt.V5, "small", func(p *mqtt.Connect) { p.Properties.MaximumPacketSize = mqtt.Some[uint32](200) })
	small.sub("#", 1)
	w.connect(mqtt.V5, "sender", nil).publish("list", strings.Repeat("x", 500))
	w.want(t, "small", "list", "client's settings")
}

func TestRetainedLimitIsReportedWithItsTopic(t *testing.T) {
	for qos := range byte(3) {
		drops := make(chan refusal.Drop, 100)
		durably(t, func(c *Config) {
			c.Dropped = func(d refusal.Drop) { drops <- d }
			c.Limits = quota.Defaults()
			c.Limits = c.Limits.With(quota.OrgRetained, 1)
		}, func(t *testing.T, s *stable) {
			c := s.connect(mqtt.V5, "sender", nil)
			c.send(retain("first", "x", 1, 1))
			c.expectAck(mqtt.PUBACK, 1, mqtt.Success)
			c.send(retain("second", "x", qos, uint16(qos)*7), pub("later", "x", 0, 0))
			dropWatch{drops: drops}.want(t, "sender", "second", "org.retained")
		})
	}
}

func TestRemedyNamesTheLayerThatHoldsTheLimit(t *testing.T) {
	w := watchDrops(t)
	w.dir.add(testOrg, "m1", func(s *auth.Spec) {
		s.Principal.Kind, s.Principal.ID = auth.Device, "meter:m1"
		s.TypeLimits = quota.Limits{}.With(quota.ClientPayload, 10)
	})
	w.connect(mqtt.V5, "m1", func(p *mqtt.Connect) { as(p, testOrg, "m1") }).send(pub("t", "more than ten bytes", 0, 0))
	w.want(t, "m1", "t", "limit set --org abc123 --type meter client.payload=VALUE")
}

func TestGatewayRemedy(t *testing.T) {
	for topic, want := range map[string]string{
		"iot-2/type/meter/id/m1/evt/e/fmt/json":       "keepmq device attach meter:m1 box:b1",
		"iotdevice-1/type/meter/id/m1/mgmt/manage":    "keepmq device create meter:m1 --gateway box:b1",
		"iot-2/type/meter/id/$(reboot)/evt/e/fmt/txt": malformedRemedy,
		"iot-2/type/box/id/b1/cmd/e/fmt/json":         malformedRemedy,
		"other":                                       malformedRemedy,
	} {
		if got := gatewayRemedy("box:b1", topic); !strings.Contains(got, want) {
			t.Errorf("%s: %s", topic, got)
		}
	}
}

func TestSlowReaderIsReported(t *testing.T) {
	w := watchDrops(t)
	w.dir.add(testOrg, "slow", func(s *auth.Spec) { s.OrgLimits = quota.Limits{}.With(quota.ClientOutbound, 64<<10) })
	w.connect(mqtt.V5, "slow", func(p *mqtt.Connect) { as(p, testOrg, "slow") }).sub("flood", 0) // and it reads no more
	sender, payload := w.connect(mqtt.V5, "sender", nil), strings.Repeat("x", 900)
	const enough = 50_000 // for any socket's buffers
	for i := 0; i < enough && len(w.drops) == 0; i++ {
		sender.send(pub("flood", payload, 0, 0))
	}
	w.want(t, "slow", "flood", "client.outbound")
}

func TestDiscardedBacklogIsReported(t *testing.T) {
	drops := make(chan refusal.Drop, 100)
	durably(t, func(c *Config) { c.Dropped = func(d refusal.Drop) { drops <- d } }, func(t *testing.T, s *stable) {
		c := s.resume(mqtt.V5, "c", false, lasting)
		c.sub("a", 1)
		c.bye()
		p := s.connect(mqtt.V5, "p", asV)
		p.publish("a", "before")
		s.dir.set(testOrg, "u", func(u *user) { u.spec.Rules = []auth.Rule{{Action: auth.Subscribe, Filter: filter("b")}} })
		s.resume(mqtt.V5, "c", true, lasting).silent()
		dropWatch{drops: drops}.want(t, "c", "", "correct its rules")

		p.publish("a", "during") // it is not the client's, so it is no loss
		synctest.Wait()
		if len(drops) > 0 {
			t.Errorf("also reported: %+v", <-drops)
		}
	})
}
