//go:build linux

package scenario

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/test/robustness/sim/machine"
)

// An org is an organisation, and all that its clients have seen. All use the same topics and client identifiers.
type org struct {
	*run
	id          string
	partitions  int
	messages    []*message // in the order of their first sending
	subscribers []*subscriber
	wills       []*will
	revocations []*revocation
}

func (r *run) newOrg(id string, partitions int) *org {
	args := []string{"org", "create", id, "--id", id, "--profile", "plain"}
	if partitions > 1 {
		args = append(args, "--partitions", fmt.Sprint(partitions), "--partition-by", "d/{key}/#")
	}
	r.mustAdmin(args...)
	r.mustAdmin("history", "enable", "--topic", "d/+/data", "--org", id)
	return &org{run: r, id: id, partitions: partitions}
}

// startClients returns once the persistent subscriptions exist, so that they are owed every message.
func (o *org) startClients() {
	o.addSubscriber(subscriber{name: "all", filter: "d/#", qos: 2})
	o.addSubscriber(subscriber{name: "one", filter: dataTopic(0), qos: 1})
	o.addSubscriber(subscriber{name: "clean", filter: "d/+/data", qos: pick[byte](1, 2), clean: true})
	for i := range 2 {
		o.addSubscriber(subscriber{name: fmt.Sprint("worker", i), filter: "$share/workers/d/+/data", qos: 2})
	}
	for i := range 2 {
		p := &publisher{user: o.newUser(fmt.Sprint("sensor", i)), qos: byte(1 + i), firstTopic: i * topicsPerPublisher, reuseIDs: oneIn(2)}
		o.startClient(p.publish)
	}
	for i := 2; i < 5; i++ {
		p := &publisher{user: o.newUser(fmt.Sprint("meter", i)), qos: 1, firstTopic: i * topicsPerPublisher, paced: true}
		o.startClient(p.publish)
	}
	o.startFleets()
	var victims []*user
	for i := range 4 {
		victims = append(victims, o.newUser(fmt.Sprint("victim", i)))
	}
	o.startClient(func() { o.revokeInTurn(victims) })
}

// startClient runs a client on a machine of its own. The checks wait for it.
func (o *org) startClient(client func()) {
	o.clients.Add(1)
	o.newMachine("main").Start(func(context.Context) {
		defer o.clients.Done()
		client()
	})
}

// A user is an MQTT user.
type user struct {
	*org
	name     string
	Username string
	Password string
	timeout  time.Duration // after which its clients leave a silent node
}

func (o *org) newUser(name string) *user {
	u := &user{org: o, name: name, timeout: pick(3*time.Second, 8*time.Second, 20*time.Second)}
	o.must(json.Unmarshal([]byte(o.mustAdmin("user", "create", name, "--org", o.id, "--json")), u))
	return u
}

func (u *user) String() string { return u.id + "/" + u.name }

func (u *user) record(format string, args ...any) { u.write(u.history, u.String()+" "+format, args...) }

// A conn is an MQTT 5 connection.
type conn struct {
	*user
	node    *node
	process *machine.Process // of the node
	resumed bool
	socket  *tls.Conn
	packets chan mqtt.Packet // closed when the connection has ended
	heard   time.Duration
	pinged  bool
	shed    bool // by keepmq cluster balance
}

// connect tries once, on a random node. Unless p asks for a clean start, the session is persistent.
func (u *user) connect(p mqtt.Connect) *conn {
	n := pick(slices.Concat(u.primary(), u.nodesIn(""))...)
	if oneIn(8) {
		n = pick(u.members()...)
	}
	p.Version, p.KeepAlive, p.ClientID = mqtt.V5, 60, cmp.Or(p.ClientID, u.name)
	p.Username, p.Password = mqtt.Some(u.Username), mqtt.Credential(u.Password)
	if !p.CleanStart {
		p.Properties.SessionExpiry = mqtt.Some[uint32](24 * 3600)
	}
	socket, err := tls.DialWithDialer(&net.Dialer{Timeout: 2 * time.Second}, "tcp", n.Address+":8883", u.tls)
	if err != nil {
		u.record("cannot reach %v: %v", n, err)
		return nil
	}
	c := &conn{user: u, node: n, process: n.process, socket: socket, packets: make(chan mqtt.Packet, 1024), heard: u.now(), pinged: true}
	go c.read()
	u.record("connects to %v as %s", n, p.ClientID)
	c.send(&p)
	if ack, ok := await[*mqtt.Connack](c); ok && ack.Code == mqtt.Success {
		c.resumed = ack.SessionPresent
		return c
	}
	c.close()
	return nil
}

func (r *run) backOff() { time.Sleep(r.pause(2 * time.Second)) }

func (c *conn) read() {
	defer close(c.packets)
	for reader := mqtt.NewReader(c.socket, 1<<20); ; {
		p, err := reader.Packet(mqtt.V5)
		if err != nil {
			return
		}
		own, err := mqtt.NewReader(bytes.NewReader(p.Append(nil, mqtt.V5)), 1<<20).Packet(mqtt.V5) // p is valid only until the next read
		c.must(err)
		c.packets <- own
	}
}

func (c *conn) close() {
	c.record("closes")
	_ = c.socket.NetConn().Close() // it may have ended
}

// send leaves errors to the next read.
func (c *conn) send(p mqtt.Packet) {
	c.recordPacket(">", p)
	_, _ = c.socket.Write(p.Append(nil, mqtt.V5))
}

// next returns the next packet, or nil at a moment. It reports false if the connection has ended or stays silent.
func (c *conn) next(until time.Duration) (mqtt.Packet, bool) {
	for c.now() < until {
		limit := c.heard + c.timeout
		if !c.pinged {
			limit -= c.timeout / 2
		}
		select {
		case p, open := <-c.packets:
			c.heard, c.pinged = c.now(), false
			c.recordPacket("<", p)
			return p, open
		case <-time.After(min(until, limit) - c.now()):
		}
		if c.now() < limit {
			break
		}
		if c.pinged {
			c.record("times out")
			return nil, false
		}
		c.pinged = true
		c.send(&mqtt.Pingreq{})
	}
	return nil, true
}

// await skips to the next packet of type P.
func await[P mqtt.Packet](c *conn) (none P, _ bool) {
	for until := c.now() + time.Minute; ; {
		p, _ := c.next(until)
		if p == nil {
			return none, false
		}
		if wanted, ok := p.(P); ok {
			return wanted, true
		}
	}
}

func (c *conn) subscribe(filter string, qos byte) {
	c.send(&mqtt.Subscribe{PacketID: math.MaxUint16, Subscriptions: []mqtt.Subscription{{Filter: filter, QoS: qos}}})
}

func (c *conn) recordPacket(direction string, p mqtt.Packet) {
	switch p := p.(type) {
	case *mqtt.Publish:
		c.record("%s PUBLISH %s #%s id=%d qos=%d dup=%t retain=%t", direction, p.Topic, p.Payload, p.PacketID, p.QoS, p.Dup, p.Retain)
	case *mqtt.Ack:
		c.record("%s %v id=%d code=%#x", direction, p.Type, p.PacketID, byte(p.Code))
	case *mqtt.Suback:
		c.record("%s SUBACK %v", direction, p.Codes)
	case *mqtt.Connack:
		reason, _ := p.Properties.ReasonString.Get()
		c.record("%s CONNACK code=%#x present=%t %s", direction, byte(p.Code), p.SessionPresent, reason)
	case *mqtt.Disconnect:
		reason, _ := p.Properties.ReasonString.Get()
		c.shed = strings.Contains(reason, "spreading the clients")
		c.record("%s DISCONNECT code=%#x %s", direction, byte(p.Code), reason)
	}
}
