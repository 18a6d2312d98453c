package cluster

import (
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// clientAddress differs from the nodes' address, so that a mix-up shows.
const clientAddress = "127.0.0.9"

// lifetime is the expiry of sessions and messages in seconds: longer than any test,
// and shorter than a jump of the clock.
const lifetime uint32 = 24 * 3600

func dialer(timeout time.Duration) *net.Dialer {
	return &net.Dialer{Timeout: timeout, LocalAddr: &net.TCPAddr{IP: net.ParseIP(clientAddress)}}
}

func web(config *tls.Config) *http.Client {
	return &http.Client{
		Timeout:   timeout,
		Transport: &http.Transport{TLSClientConfig: config, DialContext: dialer(timeout).DialContext, DisableKeepAlives: true},
	}
}

type account struct{ Username, Password, org, name string }

// as returns the CONNECT of a session that ends with its connection.
func (a account) as(client string) *mqtt.Connect {
	return &mqtt.Connect{
		Version:    mqtt.V5,
		CleanStart: true,
		KeepAlive:  600,
		ClientID:   client,
		Username:   mqtt.Some(a.Username),
		Password:   mqtt.Credential(a.Password),
	}
}

// resuming returns the CONNECT of a persistent session.
func (a account) resuming(client string) *mqtt.Connect {
	p := a.as(client)
	p.CleanStart, p.Properties.SessionExpiry = false, mqtt.Some(lifetime)
	return p
}

// A conn is an MQTT 5 connection.
type conn struct {
	net.Conn
	reader  *mqtt.Reader
	timeout time.Duration // for each packet
	resumed bool
}

func (n *node) connect(p *mqtt.Connect, timeout time.Duration) (*conn, error) {
	var nc net.Conn
	err := n.network.inside(func() (err error) {
		nc, err = tls.DialWithDialer(dialer(timeout), "tcp", n.mqtt, n.tls)
		return err
	})
	if err != nil {
		return nil, err
	}
	return greet(nc, p, timeout)
}

// client is connect for a client that must get in.
func (n *node) client(p *mqtt.Connect) *conn {
	n.t.Helper()
	c, err := n.connect(p, timeout)
	require.OK(n.t, err)
	n.t.Cleanup(func() { c.Close() })
	return c
}

func greet(nc net.Conn, p *mqtt.Connect, timeout time.Duration) (*conn, error) {
	c := &conn{Conn: nc, reader: mqtt.NewReader(nc, 1<<20), timeout: timeout}
	c.send(p)
	ack, err := next[*mqtt.Connack](c)
	if err == nil {
		why, _ := ack.Properties.ReasonString.Get()
		c.resumed, err = ack.SessionPresent, expect(ack.Code == mqtt.Success, "CONNACK %#x: %s", byte(ack.Code), why)
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return c, nil
}

// send leaves errors to the next read.
func (c *conn) send(p mqtt.Packet) {
	_ = c.SetWriteDeadline(time.Now().Add(c.timeout))
	_, _ = c.Write(p.Append(nil, mqtt.V5))
}

// next skips to the next packet of type P, which is valid until the next read.
func next[P mqtt.Packet](c *conn) (none P, _ error) {
	for {
		_ = c.SetReadDeadline(time.Now().Add(c.timeout))
		p, err := c.reader.Packet(mqtt.V5)
		if err != nil {
			return none, err
		}
		switch p := p.(type) {
		case *mqtt.Disconnect:
			why, _ := p.Properties.ReasonString.Get()
			return none, fmt.Errorf("DISCONNECT %#x: %s", byte(p.Code), why)
		case P:
			return p, nil
		}
	}
}

func (c *conn) publish(topic, payload string, retain bool) error {
	c.send(&mqtt.Publish{PacketID: 1, QoS: 1, Retain: retain, Topic: []byte(topic), Payload: []byte(payload)})
	ack, err := next[*mqtt.Ack](c)
	if err != nil {
		return err
	}
	return expect(ack.Code < 0x80, "PUBACK %+v", ack)
}

func (c *conn) subscribe(filter string, qos byte) error {
	c.send(&mqtt.Subscribe{PacketID: 2, Subscriptions: []mqtt.Subscription{{Filter: filter, QoS: qos}}})
	ack, err := next[*mqtt.Suback](c)
	if err != nil {
		return err
	}
	return expect(byte(ack.Codes[0]) == qos, "SUBACK %+v", ack)
}

// retained returns a topic's retained message, or "" if a live one arrives first.
func (c *conn) retained(topic string) (value string, _ error) {
	if err := c.subscribe(topic, 0); err != nil {
		return "", err
	}
	mark := fmt.Sprint("end ", rand.Uint64())
	c.send(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(mark)})
	for {
		p, err := next[*mqtt.Publish](c)
		if err != nil || string(p.Payload) == mark {
			return value, err
		}
		if p.Retain {
			value = string(p.Payload)
		}
	}
}

// receives returns an error unless the next message has this payload.
func (c *conn) receives(want string) error {
	p, err := next[*mqtt.Publish](c)
	if err != nil {
		return err
	}
	return expect(string(p.Payload) == want, "received %q, want %q", p.Payload, want)
}
