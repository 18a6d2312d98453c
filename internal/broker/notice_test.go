package broker

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// slip is a Notice: "publish a/b" on notice/NAME.
func slip(who auth.Principal, _ string, a auth.Action, about string, err error) *engine.Message {
	if who.Kind != auth.Gateway || errs.Message(err) == "" {
		return nil
	}
	n, _ := topic.ParseName("notice/" + who.ID)
	return &engine.Message{Org: who.Org, Topic: n, Payload: []byte(a.String() + " " + about), QoS: 1, From: auth.Principal{Org: who.Org, Kind: auth.System}}
}

// Who listens for what is refused to it learns that, before the refused message is
// acknowledged, and stays connected also before MQTT 5. Who does not is disconnected
// there: silence would be a lie.
func TestNotice(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		w := start(t, func(c *Config) { c.Notice = slip })
		w.dir.add(testOrg, "gw", func(s *auth.Spec) {
			s.Principal.Kind = auth.Gateway
			s.Rules = []auth.Rule{{Action: auth.Publish, Filter: filter("own")}, {Action: auth.Subscribe, Filter: filter("+/cmd")},
				{Action: auth.Receive, Filter: filter("own/cmd")}, {Action: auth.Subscribe, Filter: filter("notice/gw")}, {Action: auth.Receive, Filter: filter("notice/gw")}}
		})
		everything := w.connect(v, "reader", nil)
		everything.sub("other", 1)
		connect := func() *client { return w.connect(v, "c", func(p *mqtt.Connect) { as(p, testOrg, "gw") }) }

		deaf := connect()
		deaf.send(pub("other", "x", 1, 1))
		if v < mqtt.V5 {
			deaf.closed()
		} else {
			deaf.expectAck(mqtt.PUBACK, 1, mqtt.NotAuthorized)
		}

		c := connect()
		c.sub("notice/gw", 0)
		code := mqtt.NotAuthorized
		if v < mqtt.V5 {
			code = mqtt.Success
		}
		c.send(pub("other", "x", 0, 0))
		c.receive("notice/gw", "publish other")
		c.send(pub("other", "x", 1, 1))
		c.receive("notice/gw", "publish other")
		c.expectAck(mqtt.PUBACK, 1, code)
		c.send(pub("other", "x", 2, 2))
		c.receive("notice/gw", "publish other")
		c.expectAck(mqtt.PUBREC, 2, code)
		if v < mqtt.V5 {
			c.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: 2})
			c.expectAck(mqtt.PUBCOMP, 2, mqtt.Success)
		}
		c.publish("own", "x")

		c.send(&mqtt.Subscribe{PacketID: 3, Subscriptions: []mqtt.Subscription{{Filter: "own/cmd"}, {Filter: "other/cmd"}, {Filter: "secret"}}})
		ack := expect[*mqtt.Suback](c)
		if len(ack.Codes) != 3 || ack.Codes[0] != 0 || ack.Codes[1] != 0 || !ack.Codes[2].IsError() {
			t.Errorf("codes %v", ack.Codes)
		}
		got := map[string]bool{}
		for range 2 {
			got[string(expect[*mqtt.Publish](c).Payload)] = true
		}
		if !got["subscribe other/cmd"] || !got["subscribe secret"] {
			t.Errorf("told %v", got)
		}
		c.ping()
		everything.ping() // nothing that was refused has come
	})
}

// A notice that cannot be kept is none: the client is disconnected as without it.
func TestNoticeRefused(t *testing.T) {
	w := start(t, func(c *Config) { c.Notice = slip })
	w.dir.add(testOrg, "gw", func(s *auth.Spec) {
		s.Principal.Kind = auth.Gateway
		s.Rules = []auth.Rule{{Action: auth.Subscribe, Filter: filter("notice/gw")}, {Action: auth.Receive, Filter: filter("notice/gw")}}
	})
	c := w.connect(mqtt.V311, "c", func(p *mqtt.Connect) { as(p, testOrg, "gw") })
	c.sub("notice/gw", 1)
	w.mem.mu.Lock()
	w.mem.refuse = errs.E(errs.Unavailable, "the disk is full")
	w.mem.mu.Unlock()
	c.send(pub("other", "x", 1, 1))
	c.closed()
}
