package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// A diary is an Observer that writes a line for everything it sees.
type diary struct {
	mu    sync.Mutex // guards lines
	lines []string
	more  chan struct{}
}

func (d *diary) write(s string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, s)
	select {
	case d.more <- struct{}{}:
	default:
	}
}

// read returns what was written when a line begins with last.
func (d *diary) read(last string) []string {
	for {
		d.mu.Lock()
		lines := slices.Clone(d.lines)
		d.mu.Unlock()
		if slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, last) }) {
			return lines
		}
		<-d.more
	}
}

// keepDiary observes the connections with a client identifier, of whatever user.
func keepDiary(b *Broker, org auth.OrgID, client string) (*diary, func()) {
	d := &diary{more: make(chan struct{}, 1)}
	stop := b.Observe(&Observer{
		Org:    org,
		Picks:  func(c Connect) bool { return c.Client == client },
		Claims: func(c Connect, answer string) bool { return c.Client == client && answer == "not accepted" },
		Passed: func(p Passed) {
			way := "<"
			if p.Sent {
				way = ">"
			}
			line := fmt.Sprintf("%d %s %s %d", p.Connection, way, p.Type, p.Size)
			if p.Topic != "" {
				line += fmt.Sprintf(" %s=%s %v", p.Topic, p.Inside, p.Secret)
			}
			if c, ok := p.Packet.(*mqtt.Connect); ok {
				line += " " + c.ClientID
			}
			d.write(line)
		},
		Decided: func(e Decided) {
			d.write(fmt.Sprintf("%d %s refused=%v %s by=%s rule=%s 0x%02x %s", e.Connection, e.On, e.Refused, e.Topic, e.By, e.Rule.Filter, byte(e.Code), e.Reason))
		},
	})
	return d, stop
}

func compareLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	for i := range max(len(got), len(want)) {
		switch {
		case i >= len(got):
			t.Errorf("line %d: missing %q", i, want[i])
		case i >= len(want):
			t.Errorf("line %d: %q too many", i, got[i])
		case !strings.HasPrefix(got[i], want[i]):
			t.Errorf("line %d:\n got %q\nwant %q", i, got[i], want[i])
		}
	}
}

// Whoever observes a client sees each packet and each decision with its reason, and
// nothing of others.
func TestObserve(t *testing.T) {
	w := start(t, nil)
	w.dir.add("other1", "u", nil)
	w.dir.add(testOrg, "little", func(s *auth.Spec) {
		s.Rules = []auth.Rule{{Action: auth.Publish, Filter: filter("mine/#")}, {Action: auth.Subscribe, Filter: filter("mine/+")}, {Action: auth.Receive, Filter: filter("mine/+")}}
	})
	d, stop := keepDiary(w.b, testOrg, "seen")
	w.connect(mqtt.V5, "unseen", nil).publish("mine/x", "1")
	w.connect(mqtt.V5, "seen", func(p *mqtt.Connect) { as(p, "other1", "u") }).publish("mine/x", "1")
	c := w.connect(mqtt.V5, "seen", func(p *mqtt.Connect) { as(p, testOrg, "little") })
	c.subscribe(mqtt.Subscription{Filter: "mine/+", QoS: 1}, mqtt.Subscription{Filter: "#"})
	first := pub("mine/a", "1", 1, 7)
	first.TopicAlias = 3
	c.send(first)
	c.receive("mine/a", "1")
	c.expectAck(mqtt.PUBACK, 7, mqtt.Success)
	again := pub("", "22", 0, 0)
	again.TopicAlias = 3
	c.send(again)
	c.receive("mine/a", "22")
	c.send(pub("theirs", "x", 1, 8))
	c.expectAck(mqtt.PUBACK, 8, mqtt.NotAuthorized)
	c.ping()
	c.bye()
	got := d.read("1 end")
	// What goes out is written by others than who reads, so that only the order of what
	// comes in, and what is decided of it, is certain.
	var in, out []string
	for _, l := range got {
		if strings.Contains(l, " > ") {
			out = append(out, l)
		} else {
			in = append(in, l)
		}
	}
	compareLines(t, in,
		"1 < CONNECT ", "1 connect refused=false  by= rule= 0x00 accepted as user:abc123:little with password:1; its session is new",
		"1 < SUBSCRIBE ", "1 subscribe refused=true # by= rule= 0x87 not allowed", "1 subscribe refused=false mine/+ by= rule=mine/+ 0x00 ",
		"1 < PUBLISH 17 mine/a=mine/a false", "1 publish refused=false mine/a by= rule=mine/# 0x00 ",
		"1 < PUBLISH 10 mine/a=mine/a false", "1 publish refused=false mine/a by= rule=mine/# 0x00 ",
		"1 < PUBLISH ", "1 publish refused=true theirs by= rule= 0x87 not allowed to publish",
		"1 < PINGREQ 2", "1 < DISCONNECT ", "1 end refused=false  by=client rule= 0x00 the client sent DISCONNECT")
	slices.Sort(out)
	compareLines(t, out, "1 > CONNACK ", "1 > PINGRESP 2", "1 > PUBACK ", "1 > PUBACK ", "1 > PUBLISH 13 mine/a=mine/a", "1 > PUBLISH 14 mine/a=mine/a", "1 > SUBACK ")

	before := len(got)
	refused, ack := w.try(hello(mqtt.V5, "seen", func(p *mqtt.Connect) { p.Username, p.Password = mqtt.Some("nobody"), mqtt.Credential("wrong") }))
	if refused.closed(); !ack.Code.IsError() {
		t.Fatalf("let in: %v", ack.Code)
	}
	compareLines(t, d.read("2 > CONNACK")[before:], "2 < CONNECT ", "2 connect refused=true  by= rule= 0x86 not accepted", "2 > CONNACK ")

	stop()
	stop() // once is enough
	before = len(d.read(""))
	w.connect(mqtt.V5, "seen", nil).publish("mine/x", "1")
	if now := d.read(""); len(now) != before || w.b.observed.Load() != 0 {
		t.Errorf("seen after the end: %q", now[before:])
	}
}

// Who is connected already is observed from then on; limits and takeovers are shown.
func TestObserveConnected(t *testing.T) {
	w := start(t, func(c *Config) { c.Limits = c.Limits.With(quota.ClientPayload, 10) })
	c := w.connect(mqtt.V5, "seen", nil)
	c.publish("a", "x")
	d, stop := keepDiary(w.b, testOrg, "seen")
	defer stop()
	c.send(pub("a", strings.Repeat("x", 11), 1, 1))
	c.expectAck(mqtt.PUBACK, 1, mqtt.QuotaExceeded)
	second := w.connect(mqtt.V5, "seen", nil)
	second.ping()
	var some []string
	for _, l := range d.read("2 > PINGRESP") {
		if strings.Contains(l, "refused=") {
			some = append(some, l)
		}
	}
	compareLines(t, some, "1 publish refused=true a by= rule=# 0x97 client.payload is 10", "1 limit refused=true  by= rule= 0x00 client.payload is 10",
		"2 connect refused=false  by= rule= 0x00 it takes the session over from its connection from 127.0.0.1",
		"1 end refused=true  by=server rule= 0x8e ", "2 connect refused=false  by= rule= 0x00 accepted as user:abc123:u")
}
