package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

const (
	window   = 8                      // messages that a publisher has in flight
	pace     = 250 * time.Millisecond // between messages, except in a rush
	rushSize = 48
	giveUp   = 3 * time.Second // a client leaves a silent node
)

// A load is the clients that keep a site busy. Each reconnects to the next node.
type load struct {
	t           *testing.T
	ctx         context.Context
	stop        func()
	clients     sync.WaitGroup
	nodes       atomic.Pointer[[]*node]
	turn        int
	streams     []*stream
	registers   []*register
	disconnects atomic.Int64
	finishing   atomic.Bool // publishers start no more messages by themselves
}

// A stream is a publisher and a subscriber with persistent sessions. All organisations
// use the same topics and client identifiers.
type stream struct {
	history
	*load
	org, topic      string
	qos             byte
	due             chan struct{} // a token for each message to publish
	acked, received atomic.Int64  // the highest numbers
	open            atomic.Int64  // messages that are due or in flight

	last    int             // of the publisher
	flight  []*message      // of the publisher, in order
	pending map[uint16]bool // of the subscriber: QoS 2 before PUBREL
}

type message struct {
	mqtt.Publish
	number   int
	began    int64
	released bool
}

// A register is a retained message that two clients write and read.
type register struct {
	history
	last, reads atomic.Int64
}

func (s *site) startLoad() {
	s.served(s.nodes...)
	l := &load{t: s.t}
	l.ctx, l.stop = context.WithCancel(s.t.Context())
	s.t.Cleanup(l.clients.Wait)
	s.load = l
	s.setNodes(s.nodes)
	for _, user := range s.users {
		r := new(register)
		l.registers = append(l.registers, r)
		for qos := byte(1); qos <= 2; qos++ {
			x := &stream{load: l, org: user.org, topic: fmt.Sprint("qos", qos), qos: qos, due: make(chan struct{}, rushSize), pending: map[uint16]bool{}}
			l.streams = append(l.streams, x)
			c := s.nodes[0].client(user.resuming("from-" + x.topic))
			require.OK(s.t, c.subscribe(x.topic, qos))
			c.Close()
			l.keep(user.resuming("from-"+x.topic), x.receive)
			l.keep(user.resuming("to-"+x.topic), x.publish)
			l.keep(user.as(fmt.Sprint("register", qos)), r.use)
		}
	}
	l.rush()
}

// keep keeps a client connected.
func (l *load) keep(p *mqtt.Connect, talk func(*conn)) {
	l.turn += 2
	turn := l.turn + len(l.streams)
	l.clients.Go(func() {
		for known := false; l.ctx.Err() == nil; turn++ {
			nodes := *l.nodes.Load()
			c, err := nodes[turn%len(nodes)].connect(p, giveUp)
			if err != nil {
				time.Sleep(2 * pace)
				continue
			}
			if known && !c.resumed {
				l.t.Errorf("%s lost its session", p.ClientID)
			}
			known = !p.CleanStart
			forget := context.AfterFunc(l.ctx, func() { c.Close() })
			talk(c)
			forget()
			c.Close()
			l.disconnects.Add(1)
		}
	})
}

// order asks for up to n more messages.
func (x *stream) order(n int) {
	for range n {
		x.open.Add(1)
		select {
		case x.due <- struct{}{}:
		default:
			x.open.Add(-1)
		}
	}
}

func (x *stream) publish(c *conn) {
	for _, m := range x.flight { // [MQTT-4.4.0-1]
		m.Dup = true
		if m.released {
			c.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: m.PacketID})
		} else {
			c.send(&m.Publish)
		}
	}
	for x.ctx.Err() == nil {
		if len(x.flight) == 0 || len(x.flight) < window && len(x.due) > 0 {
			select {
			case <-x.due:
				c.send(x.nextMessage())
			case <-time.After(pace):
				if !x.finishing.Load() {
					x.order(1)
				}
			}
			continue
		}
		ack, err := next[*mqtt.Ack](c)
		if err != nil {
			return
		}
		x.answered(c, ack)
	}
}

func (x *stream) nextMessage() *mqtt.Publish {
	x.last++
	// Identifiers are reused soon, so that one the server failed to release swallows a message.
	id := uint16(1)
	for slices.ContainsFunc(x.flight, func(m *message) bool { return m.PacketID == id }) {
		id++
	}
	m := &message{
		number:  x.last,
		began:   now(),
		Publish: mqtt.Publish{PacketID: id, QoS: x.qos, Topic: []byte(x.topic), Payload: fmt.Append(nil, x.org, " ", x.last)},
	}
	m.Expiry = mqtt.Some(lifetime)
	x.flight = append(x.flight, m)
	return &m.Publish
}

func (x *stream) answered(c *conn, ack *mqtt.Ack) {
	i := slices.IndexFunc(x.flight, func(m *message) bool { return m.PacketID == ack.PacketID })
	if i < 0 {
		x.t.Errorf("%s %s: unexpected %+v", x.org, x.topic, ack)
		return
	}
	switch m := x.flight[i]; {
	case ack.Type == mqtt.PUBCOMP:
	case ack.Code >= 0x80:
		x.add(m.began, offered, m.number)
	default:
		x.add(m.began, put, m.number)
		x.acked.Store(int64(m.number))
		if m.released = ack.Type == mqtt.PUBREC; m.released {
			c.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: m.PacketID})
			return
		}
	}
	x.flight = slices.Delete(x.flight, i, i+1)
	x.open.Add(-1)
}

func (x *stream) receive(c *conn) {
	for {
		p, err := next[mqtt.Packet](c)
		if err != nil {
			return
		}
		switch p := p.(type) {
		case *mqtt.Ack:
			delete(x.pending, p.PacketID)
			c.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: p.PacketID})
		case *mqtt.Publish:
			if !x.pending[p.PacketID] { // [MQTT-4.3.3-10]
				number, _ := strconv.Atoi(strings.TrimPrefix(string(p.Payload), x.org+" ")) // 0 fails the check
				x.add(now(), got, number)
				x.received.Store(max(x.received.Load(), int64(number)))
			}
			answer := mqtt.PUBACK
			if x.qos == 2 {
				answer, x.pending[p.PacketID] = mqtt.PUBREC, true
			}
			c.send(&mqtt.Ack{Type: answer, PacketID: p.PacketID})
		}
	}
}

func (r *register) use(c *conn) {
	for {
		began := now()
		text, err := c.retained("register")
		if err != nil {
			return
		}
		number, _ := strconv.Atoi(text)
		r.add(began, got, number)
		r.reads.Add(1)
		began, number = now(), int(r.last.Add(1))
		if c.publish("register", fmt.Sprint(number), true) != nil {
			r.add(began, offered, number)
			return
		}
		r.add(began, put, number)
		time.Sleep(rand.N(3 * pace))
	}
}

// flows waits until every stream has delivered a new message.
func (l *load) flows() {
	l.t.Helper()
	for _, x := range l.streams {
		before := x.acked.Load()
		require.EventuallyOK(l.t, timeout, x.org+" "+x.topic+" flows", func() error {
			x.order(1)
			return expect(min(x.acked.Load(), x.received.Load()) > before, "acknowledged %d, received %d", x.acked.Load(), x.received.Load())
		})
	}
}

// rush returns in the middle of a burst of messages.
func (l *load) rush() {
	l.t.Helper()
	l.flows()
	for _, x := range l.streams {
		x.order(rushSize)
	}
	x, left := l.streams[rand.N(len(l.streams))], rushSize/2+rand.N(rushSize/2-window)
	for began := time.Now(); len(x.due) > left && time.Since(began) < timeout; {
		time.Sleep(100 * time.Microsecond)
	}
}

// noteRecovery is called while the cluster is down for cluster recover.
func (l *load) noteRecovery() {
	for _, x := range l.streams {
		x.recovered = now()
	}
}

// finish ends the load and checks its history.
func (l *load) finish() {
	l.t.Helper()
	l.finishing.Store(true)
	l.flows()
	for _, r := range l.registers {
		before := r.reads.Load()
		require.EventuallyOK(l.t, timeout, "the retained message is read", func() error { return expect(r.reads.Load() > before, "no read") })
	}
	for _, x := range l.streams {
		require.EventuallyOK(l.t, timeout, x.org+" "+x.topic+" drains", func() error {
			return expect(x.open.Load() == 0 && x.received.Load() >= x.acked.Load(), "acknowledged %d, received %d", x.acked.Load(), x.received.Load())
		})
	}
	l.stop()
	l.clients.Wait()
	var messages, reads int64
	for _, x := range l.streams {
		x.add(now(), drained, 0)
		if err := x.checkQueue(x.qos); err != nil {
			l.t.Errorf("%s %s: %v", x.org, x.topic, err)
		}
		messages += x.acked.Load()
	}
	for _, r := range l.registers {
		if err := r.checkRegister(); err != nil {
			l.t.Errorf("retained message: %v", err)
		}
		reads += r.reads.Load()
	}
	l.t.Logf("checked %d messages and %d retained reads on %d connections", messages, reads, l.disconnects.Load())
}
