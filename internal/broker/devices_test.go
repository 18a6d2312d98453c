package broker

import (
	"crypto/tls"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
)

// tapped keeps what is read from a connection.
type tapped struct {
	net.Conn
	read []byte
}

func (c *tapped) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read = append(c.read, b[:n]...)
	return n, err
}

func TestRecordsStaySmall(t *testing.T) {
	w := start(t, nil)
	sender := w.connect(mqtt.V5, "sender", nil)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		raw, err := net.Dial("tcp", w.addr)
		if err != nil {
			t.Fatal(err)
		}
		tap, conf := &tapped{Conn: raw}, w.tlsConfig()
		conf.MaxVersion = version
		c := newClient(t, tls.Client(tap, conf), mqtt.V311)
		c.send(hello(mqtt.V311, "small", nil))
		expect[*mqtt.Connack](c)
		c.sub("a", 0)
		largest := func() (most int) {
			for len(tap.read) > 0 {
				n := 5 + int(tap.read[3])<<8 + int(tap.read[4])
				most, tap.read = max(most, n), tap.read[n:]
			}
			return most
		}
		tap.read = nil
		for _, x := range []struct{ size, count, record int }{
			{maxRecord - 6, 1, 1440}, {maxRecord - 5, 1, 1440}, {200_000, 1, 1440}, // within gentleStart
			{3000, 20, 3040}, {300, 200, 1440},
		} {
			payload := strings.Repeat("0123456", x.size)[:x.size]
			sender.send(slices.Repeat([]mqtt.Packet{pub("a", payload, 0, 0)}, x.count)...)
			for range x.count {
				c.receive("a", payload)
			}
			if n := largest(); n > x.record {
				t.Errorf("a record of %d bytes for messages of %d", n, x.size)
			}
		}
		raw.Close()
	}
}

func TestForbiddenIsDroppedAndRecorded(t *testing.T) {
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311} {
		log := refusal.NewLog(time.Now)
		w := start(t, func(c *Config) { c.Refusals = log })
		w.dir.add(testOrg, "limited", func(s *auth.Spec) { s.Rules = []auth.Rule{{Action: auth.Publish, Filter: filter("mine")}} })
		watcher := w.connect(mqtt.V5, "watcher", nil)
		watcher.sub("#", 0)
		c := w.connect(v, "c", func(p *mqtt.Connect) {
			as(p, testOrg, "limited")
			p.Will = &mqtt.Will{Topic: "will", Payload: []byte("x")}
		})
		c.send(pub("discovery", "x", 0, 0), pub("mine", "x", 0, 0))
		watcher.receive("mine", "x")
		c.send(pub("qos1", "x", 1, 1)) // never acknowledged
		c.closed()
		eventually(t, "it is gone", func() bool { return w.b.Snapshot().Open == 1 })
		watcher.ping()
		for _, topic := range []string{"will", "discovery", "qos1"} {
			if !slices.ContainsFunc(log.List(string(testOrg)), func(r refusal.Refusal) bool { return r.Topic == topic && r.Reason != "" }) {
				t.Errorf("%v: %s is not recorded", v, topic)
			}
		}
	}
}

func TestMosquittoBridge(t *testing.T) {
	const state = "$SYS/broker/connection/host.site/state"
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311} {
		w := start(t, nil)
		will := &mqtt.Will{Topic: state, Payload: []byte("0"), QoS: 1, Retain: true}
		c := w.connect(v, "bridge", func(p *mqtt.Connect) { p.Bridge, p.Will = true, will })
		c.publish(state, "1")
		c.sub("a", 0)
		c.publish("a", "no echo")
		retained := pub("a", "x", 0, 0)
		retained.Retain = true
		w.connect(mqtt.V5, "other", func(p *mqtt.Connect) { p.Will = will }).send(retained)
		if !c.receive("a", "x").Retain {
			t.Error("the bridge lost the retain flag")
		}
		c.send(pub(state, "data", 1, 9))
		c.closed()
	}
}

func TestOlderFixedHeaders(t *testing.T) {
	w := start(t, nil)
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
		c := newClient(t, w.dial(nil), v)
		b := hello(v, "c", nil).Append(nil, v)
		c.raw(append([]byte{b[0], b[1] | 0x80, 0x80, 0}, b[2:]...))
		if v == mqtt.V5 {
			c.closed()
			continue
		}
		expect[*mqtt.Connack](c)
		c.raw([]byte("\x34\x86\x00\x00\x01a\x00\x07x"))
		c.expectAck(mqtt.PUBREC, 7, 0)
		c.raw([]byte("\x6a\x02\x00\x07")) // PUBREL with DUP
		if v == mqtt.V311 {
			c.closed()
			continue
		}
		c.expectAck(mqtt.PUBCOMP, 7, 0)
		c.raw([]byte("\x8a\x06\x00\x08\x00\x01a\x00"))
		expect[*mqtt.Suback](c)
	}
}

func TestUsualProtocolsAndPaths(t *testing.T) {
	w := start(t, nil)
	conf := w.tlsConfig()
	conf.NextProtos = []string{"x-amzn-mqtt-ca"}
	conns := []net.Conn{w.dial(conf)}
	for _, path := range []string{"/mqtt/", "/ws"} {
		ws, _, err := websocket.Dial(t.Context(), "wss://"+w.addr+path, &websocket.DialOptions{HTTPClient: w.web(), Subprotocols: []string{"mqtt"}})
		if err != nil {
			t.Fatal(err)
		}
		defer ws.CloseNow()
		conns = append(conns, websocket.NetConn(t.Context(), ws, websocket.MessageBinary))
	}
	for i, nc := range conns {
		c := newClient(t, nc, mqtt.V311)
		c.send(hello(mqtt.V311, strconv.Itoa(i), nil))
		expect[*mqtt.Connack](c)
		c.ping()
	}
}
