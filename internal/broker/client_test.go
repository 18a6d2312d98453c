package broker

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// client is a raw MQTT client.
type client struct {
	t  testing.TB
	nc net.Conn
	r  *mqtt.Reader
	v  mqtt.Version

	heard chan heard // not nil: in a bubble, what was read
	at    time.Time  // in a bubble, when the last packet came
}

func (w *world) tlsConfig() *tls.Config {
	return &tls.Config{RootCAs: w.pki.roots, ServerName: "localhost"}
}

// dial opens a TLS connection.
func (w *world) dial(conf *tls.Config) net.Conn {
	w.t.Helper()
	if conf == nil {
		conf = w.tlsConfig()
	}
	var nc *tls.Conn
	var err error
	if w.ln != nil {
		nc, err = w.dialMemory(conf)
	} else {
		nc, err = tls.DialWithDialer(&net.Dialer{Timeout: patience}, "tcp", w.addr, conf)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { nc.Close() })
	return nc
}

// dialSmall opens a TLS connection whose receive buffer is small from the start. If it
// shrinks later, to less than a loopback segment, Linux may send only every 200 ms.
func (w *world) dialSmall() net.Conn {
	w.t.Helper()
	d := &net.Dialer{Timeout: patience, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			if err := syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4<<10); err != nil {
				w.t.Error(err)
			}
		})
	}}
	nc, err := tls.DialWithDialer(d, "tcp", w.addr, w.tlsConfig())
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { nc.Close() })
	return nc
}

func newClient(t testing.TB, nc net.Conn, v mqtt.Version) *client {
	return &client{t: t, nc: nc, r: mqtt.NewReader(nc, mqtt.MaxPacketSize), v: v}
}

// hello returns a CONNECT of user u.
func hello(v mqtt.Version, id string, f func(*mqtt.Connect)) *mqtt.Connect {
	p := &mqtt.Connect{
		Version: v, ClientID: id, CleanStart: true, KeepAlive: 60,
		Username: mqtt.Some(string(testOrg) + "/u"), Password: []byte("secret-u"),
	}
	if f != nil {
		f(p)
	}
	return p
}

// as makes a CONNECT one of another user.
func as(p *mqtt.Connect, org auth.OrgID, name string) {
	p.Username, p.Password = mqtt.Some(string(org)+"/"+name), []byte("secret-"+name)
}

// try connects and returns what the server answers.
func (w *world) try(p *mqtt.Connect) (*client, *mqtt.Connack) {
	w.t.Helper()
	c := newClient(w.t, w.dial(nil), p.Version)
	if w.ln != nil {
		c.listen()
	}
	c.send(p)
	return c, expect[*mqtt.Connack](c)
}

// connect connects and requires success.
func (w *world) connect(v mqtt.Version, id string, f func(*mqtt.Connect)) *client {
	w.t.Helper()
	c, ack := w.try(hello(v, id, f))
	if ack.Code != mqtt.Success {
		w.t.Fatalf("connect %s: %v", id, ack.Code)
	}
	return c
}

func (c *client) send(ps ...mqtt.Packet) {
	c.t.Helper()
	var b []byte
	for _, p := range ps {
		b = p.Append(b, c.v)
	}
	c.raw(b)
}

func (c *client) raw(b []byte) {
	c.t.Helper()
	c.nc.SetWriteDeadline(time.Now().Add(patience))
	if _, err := c.nc.Write(b); err != nil {
		c.t.Fatalf("write: %v", err)
	}
}

// packet returns the next packet, with memory of its own.
func (c *client) packet() (mqtt.Packet, error) {
	if c.heard != nil {
		return c.hear()
	}
	c.nc.SetReadDeadline(time.Now().Add(patience))
	p, err := c.r.Packet(c.v)
	if q, ok := p.(*mqtt.Publish); ok {
		return q.Clone(), err
	}
	return p, err
}

// expect returns the next packet, which must be a P.
func expect[P mqtt.Packet](c *client) P {
	c.t.Helper()
	p, err := c.packet()
	if err != nil {
		c.t.Fatalf("expected %T, got error %v", *new(P), err)
	}
	q, ok := p.(P)
	if !ok {
		c.t.Fatalf("expected %T, got %T %+v", *new(P), p, p)
	}
	return q
}

// expectAck returns the next packet, which must acknowledge id.
func (c *client) expectAck(typ mqtt.Type, id uint16, code mqtt.ReasonCode) {
	c.t.Helper()
	a := expect[*mqtt.Ack](c)
	if a.Type != typ || a.PacketID != id || a.Code != code {
		c.t.Fatalf("got %v %d %v, want %v %d %v", a.Type, a.PacketID, a.Code, typ, id, code)
	}
}

// closed requires that the server closes, and returns the code of the
// DISCONNECT before it.
func (c *client) closed() mqtt.ReasonCode {
	c.t.Helper()
	code := mqtt.ReasonCode(0)
	for {
		p, err := c.packet()
		if d, ok := p.(*mqtt.Disconnect); ok {
			code = d.Code
		}
		if err == nil {
			continue
		}
		if ne := net.Error(nil); errors.As(err, &ne) && ne.Timeout() {
			c.t.Fatal("the server did not close")
		}
		return code
	}
}

// ping requires that the connection is alive and that nothing else waits.
func (c *client) ping() {
	c.t.Helper()
	c.send(&mqtt.Pingreq{})
	expect[*mqtt.Pingresp](c)
}

// subscribe subscribes and returns the codes.
func (c *client) subscribe(subs ...mqtt.Subscription) []mqtt.ReasonCode {
	c.t.Helper()
	c.send(&mqtt.Subscribe{PacketID: 1, Subscriptions: subs})
	return expect[*mqtt.Suback](c).Codes
}

func (c *client) sub(f string, qos byte) {
	c.t.Helper()
	if codes := c.subscribe(mqtt.Subscription{Filter: f, QoS: qos}); codes[0] != mqtt.ReasonCode(qos) {
		c.t.Fatalf("subscribe %s: %v", f, codes[0])
	}
}

func pub(name, payload string, qos byte, id uint16) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(name), Payload: []byte(payload), QoS: qos, PacketID: id}
}

// publish publishes with QoS 1 and waits until it is kept.
func (c *client) publish(name, payload string) {
	c.t.Helper()
	c.send(pub(name, payload, 1, 77))
	c.expectAck(mqtt.PUBACK, 77, mqtt.Success)
}

// receive requires a message.
func (c *client) receive(name, payload string) *mqtt.Publish {
	c.t.Helper()
	p := expect[*mqtt.Publish](c)
	if string(p.Topic) != name || string(p.Payload) != payload {
		c.t.Fatalf("received %q on %q, want %q on %q", p.Payload, p.Topic, payload, name)
	}
	return p
}

// bye disconnects without a will.
func (c *client) bye() {
	c.t.Helper()
	c.send(&mqtt.Disconnect{})
	if _, err := c.packet(); err == nil || !errors.Is(err, io.EOF) && !strings.Contains(err.Error(), "closed") {
		c.t.Fatalf("after DISCONNECT: %v", err)
	}
}

// cut ends the connection without a word.
func (c *client) cut() { c.nc.(*tls.Conn).NetConn().Close() }

// small keeps the system from reading ahead for a client that does not read.
func (c *client) small() { c.readAhead(4 << 10) }

func (c *client) readAhead(n int) {
	c.nc.(*tls.Conn).NetConn().(interface{ SetReadBuffer(int) error }).SetReadBuffer(n)
}
