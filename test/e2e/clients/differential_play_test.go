package clients

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// A play is one run of a scenario against one broker.
type play struct {
	t         *testing.T
	target    target
	published atomic.Bool   // all bursts are over: slow subscribers hurry, to keep the test short
	progress  chan struct{} // holds one if something has arrived
	conns     []*playConn
	readers   sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	got   map[string]messageSet
	atEnd map[string]bool // healthy subscribers, and whether each has got the end marker
	cut   []string        // why connections of healthy subscribers have ended
}

// endMarker is the topic that tells subscribers that nothing else will come. No filter of a scenario's healthy subscribers matches it.
const endMarker = "end"

// play runs the scenario until all is published, and the late subscribers are there.
func (sc *scenario) play(t *testing.T, on target) *play {
	p := &play{t: t, target: on, progress: make(chan struct{}, 1), got: map[string]messageSet{}, atEnd: map[string]bool{}}
	t.Cleanup(p.stop)
	var afterwards []func()
	for _, s := range sc.subscribers {
		a := on.account(s.name)
		if s.habit == arrives {
			afterwards = append(afterwards, func() {
				c := p.connect(s, a)
				p.must(c.send(s.subscription())) // retained messages may come before SUBACK
				p.listen(s, c)
			})
			continue
		}
		c := p.connect(s, a)
		p.must(c.send(s.subscription()))
		p.must(c.expect(mqtt.SUBACK))
		switch s.habit {
		case reads, slow:
			p.listen(s, c)
		case absent:
			p.leave(c)
		case returns:
			p.leave(c)
			afterwards = append(afterwards, func() { p.listen(s, p.connect(s, a)) })
		case crashes:
			afterwards = append(afterwards, c.cut)
		}
	}
	p.publishAll(sc.bursts)
	for _, do := range afterwards {
		do()
	}
	return p
}

func (s subscriber) subscription() *mqtt.Subscribe {
	return &mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: s.filter, QoS: s.qos}, {Filter: endMarker, QoS: 1}}}
}

func (p *play) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("%s: %v", p.target.name, err)
	}
}

// publishAll publishes each burst on a connection of its own. Publishers are healthy too: none may be refused.
func (p *play) publishAll(bursts []burst) {
	var publishers []*playConn
	for _, b := range bursts {
		publishers = append(publishers, p.connect(subscriber{name: b.topic, version: mqtt.V311}, p.target.account(b.topic)))
	}
	failures := make(chan error, len(bursts))
	for i, b := range bursts {
		go func() { failures <- publishers[i].publish(b, uint32(i)<<24) }()
	}
	for range bursts {
		p.must(<-failures)
	}
	p.published.Store(true)
}

// listen has a healthy subscriber read and acknowledge until its connection ends.
func (p *play) listen(s subscriber, c *playConn) {
	p.mu.Lock()
	p.got[s.name], p.atEnd[s.name] = messageSet{}, false
	p.mu.Unlock()
	p.readers.Go(func() {
		err := p.read(s, c)
		p.note(func() { p.cut = append(p.cut, fmt.Sprintf("%s was disconnected: %v", s.name, err)) })
	})
}

func (p *play) read(s subscriber, c *playConn) error {
	var due time.Time // when a link of 20 Mbit/s has carried what was read
	for {
		packet, err := c.r.Packet(c.version)
		if err != nil {
			return err
		}
		m, ok := packet.(*mqtt.Publish)
		if !ok {
			continue
		}
		if s.habit == slow && !p.published.Load() {
			if time.Since(due) > 10*time.Millisecond {
				due = time.Now()
			}
			due = due.Add(time.Duration(len(m.Topic)+len(m.Payload)) * 400 * time.Nanosecond)
			time.Sleep(time.Until(due))
		}
		p.note(func() {
			if string(m.Topic) == endMarker {
				p.atEnd[s.name] = true
			} else {
				p.got[s.name][binary.BigEndian.Uint32(m.Payload)] = true
			}
		})
		if m.QoS == 0 {
			continue
		}
		if err := c.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: m.PacketID}); err != nil {
			return err
		}
	}
}

// note changes what the play knows, and wakes whoever waits for that.
func (p *play) note(change func()) {
	p.mu.Lock()
	change()
	p.mu.Unlock()
	select {
	case p.progress <- struct{}{}:
	default:
	}
}

// received returns what each healthy subscriber has got so far.
func (p *play) received() map[string]messageSet {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := map[string]messageSet{}
	for name, got := range p.got {
		all[name] = maps.Clone(got)
	}
	return all
}

// await waits until lacks returns nothing. It fails the test if a healthy subscriber is disconnected, or if nothing arrives any more.
func (p *play) await(lacks func() []string) {
	p.t.Helper()
	for {
		p.mu.Lock()
		cut := slices.Clone(p.cut)
		p.mu.Unlock()
		lacking := lacks()
		if len(cut) > 0 {
			p.t.Fatalf("%s:\n%s", p.target.name, strings.Join(append(cut, lacking...), "\n"))
		}
		if len(lacking) == 0 {
			return
		}
		select {
		case <-p.progress:
			time.Sleep(50 * time.Millisecond) // looking after each message would take longer than their delivery
		case <-time.After(timeout):
			p.t.Fatalf("%s:\n%s", p.target.name, strings.Join(lacking, "\n"))
		}
	}
}

// awaitEnd waits until the healthy subscribers have all that they will get. It repeats the end
// marker, which Mosquitto drops like any other message while a subscriber's queue is full.
func (p *play) awaitEnd() {
	p.t.Helper()
	c := p.connect(subscriber{name: endMarker, version: mqtt.V311}, p.target.account(endMarker))
	deadline := time.Now().Add(4 * timeout) // the markers themselves count as progress
	p.await(func() []string {
		p.must(c.send(&mqtt.Publish{Topic: []byte(endMarker), QoS: 1, PacketID: 1}))
		p.must(c.expect(mqtt.PUBACK))
		var waiting []string
		p.mu.Lock()
		defer p.mu.Unlock()
		for name, atEnd := range p.atEnd {
			if !atEnd {
				waiting = append(waiting, name+" has not got the end marker")
			}
		}
		if time.Now().After(deadline) {
			p.cut = append(p.cut, "the end does not come")
		}
		return waiting
	})
}

// stop cuts all connections.
func (p *play) stop() {
	for _, c := range p.conns {
		c.cut()
	}
	p.readers.Wait()
}

// A playConn is an MQTT connection that reads only when it is asked to, which client libraries do not allow.
type playConn struct {
	nc      *tls.Conn
	r       *mqtt.Reader
	version mqtt.Version
}

func (p *play) connect(s subscriber, a account) *playConn {
	p.t.Helper()
	nc, err := tls.DialWithDialer(&net.Dialer{Timeout: timeout}, "tcp", p.target.address, p.target.tls)
	p.must(err)
	c := &playConn{nc: nc, r: mqtt.NewReader(nc, mqtt.MaxPacketSize), version: s.version}
	p.conns = append(p.conns, c)
	hello := &mqtt.Connect{Version: s.version, ClientID: s.name, CleanStart: !s.persistent, Username: mqtt.Some(a.User), Password: []byte(a.Password)}
	if s.persistent && s.version == mqtt.V5 {
		hello.Properties.SessionExpiry = mqtt.Some(uint32(3600))
	}
	p.must(c.send(hello))
	p.must(c.expect(mqtt.CONNACK))
	return c
}

// leave disconnects, and waits until the broker has closed the connection.
func (p *play) leave(c *playConn) {
	p.must(c.send(&mqtt.Disconnect{}))
	_ = c.expect(mqtt.DISCONNECT) // the connection ends instead
	c.cut()
}

func (c *playConn) cut() { c.nc.NetConn().Close() }

func (c *playConn) send(packet mqtt.Packet) error {
	_, err := c.nc.Write(packet.Append(nil, c.version))
	return err
}

// expect reads one packet, which must be of that type.
func (c *playConn) expect(want mqtt.Type) error {
	late := time.AfterFunc(timeout, c.cut)
	defer late.Stop()
	packet, err := c.r.Packet(c.version)
	if err != nil {
		return fmt.Errorf("wait for %v: %w", want, err)
	}
	if got := mqtt.Type(packet.Append(nil, c.version)[0] >> 4); got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

// publish sends a burst whose messages begin with their numbers, and waits until the broker has taken all.
func (c *playConn) publish(b burst, first uint32) error {
	const window = 500
	w := bufio.NewWriterSize(c.nc, 16<<10)
	payload := make([]byte, b.size)
	var packet []byte
	for sent := 0; sent < b.count; {
		unacknowledged := 0
		for end := min(sent+window, b.count); sent < end; sent++ {
			binary.BigEndian.PutUint32(payload, first+uint32(sent))
			m := mqtt.Publish{Topic: fmt.Append(nil, b.topic, "/", sent), Payload: payload, Retain: b.retain}
			if b.qos > 0 || sent == b.count-1 { // the last one's acknowledgement says that the others were taken too
				unacknowledged++
				m.QoS, m.PacketID = 1, uint16(unacknowledged)
			}
			packet = m.Append(packet[:0], c.version)
			if _, err := w.Write(packet); err != nil {
				return fmt.Errorf("publish on %s: %w", b.topic, err)
			}
		}
		if err := w.Flush(); err != nil {
			return fmt.Errorf("publish on %s: %w", b.topic, err)
		}
		for range unacknowledged {
			if err := c.expect(mqtt.PUBACK); err != nil {
				return fmt.Errorf("publish on %s: %w", b.topic, err)
			}
		}
	}
	return nil
}
