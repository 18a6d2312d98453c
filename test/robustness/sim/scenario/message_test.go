//go:build linux

package scenario

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

const (
	topicsPerPublisher = 3
	maxInFlight        = 8
	// numbersPerOrg keeps the payloads of the organisations apart.
	numbersPerOrg = 1_000_000
)

func dataTopic(key int) string { return fmt.Sprintf("d/%d/data", key) }

// A message has a unique number as its payload. Each topic has one publisher, so its numbers rise.
type message struct {
	mqtt.Publish
	number      int
	sent, acked time.Duration // first; acked is never without a successful PUBACK or PUBREC
	sendings    int
}

func (m *message) String() string {
	if m.acked == never {
		return fmt.Sprintf("#%d (%s, QoS %d, sent %.3f)", m.number, m.Topic, m.QoS, m.sent.Seconds())
	}
	return fmt.Sprintf("#%d (%s, QoS %d, sent %.3f, acknowledged %.3f)", m.number, m.Topic, m.QoS, m.sent.Seconds(), m.acked.Seconds())
}

func (o *org) firstNumber() int { return (1 + slices.Index(o.orgs, o)) * numbersPerOrg }

// messageOf returns the organisation's message with a topic and payload. Anything else is a violation.
func (o *org) messageOf(topic, payload string) *message {
	number, _ := strconv.Atoi(payload) // 0 is no message's
	i := number - o.firstNumber()
	if i < 0 || i >= len(o.messages) || string(o.messages[i].Topic) != topic {
		o.violate("border: %s has %q on %s, which it never published", o.id, payload, topic)
		return nil
	}
	return o.messages[i]
}

// A publisher has a persistent session, and resends as MQTT demands.
type publisher struct {
	*user
	qos        byte
	firstTopic int
	reuseIDs   bool // at once, so that one that the server has failed to release swallows a message
	paced      bool // it sends no bursts, so its messages are paced, and subscribers get them before their commit
	lastID     uint16
	inFlight   []*message
}

func (p *publisher) finished() bool { return p.ending && len(p.inFlight) == 0 }

func (p *publisher) publish() {
	for ; !p.finished(); p.backOff() {
		if c := p.connect(mqtt.Connect{}); c != nil {
			p.use(c)
			c.close()
		}
	}
}

func (p *publisher) use(c *conn) {
	for _, m := range p.inFlight {
		p.transmit(c, m)
	}
	leave, due := p.now()+rand.N(2*time.Minute), p.now()
	for !p.finished() && p.now() < leave {
		packet, open := c.next(due)
		if !open {
			return
		}
		if ack, ok := packet.(*mqtt.Ack); ok {
			p.answered(c, ack)
		}
		if p.now() < due {
			continue
		}
		longest := pick(2*time.Millisecond, 30*time.Millisecond, 1500*time.Millisecond)
		if p.paced {
			longest = 3 * time.Second
		}
		due = p.now() + p.pause(longest)
		if !p.ending && len(p.inFlight) < maxInFlight {
			p.transmit(c, p.newMessage())
		}
	}
}

func (p *publisher) indexOf(id uint16) int {
	return slices.IndexFunc(p.inFlight, func(m *message) bool { return m.PacketID == id })
}

func (p *publisher) newMessage() *message {
	if p.reuseIDs {
		p.lastID = 0
	}
	p.lastID++
	for p.indexOf(p.lastID) >= 0 {
		p.lastID++
	}
	m := &message{number: p.firstNumber() + len(p.messages), sent: p.now(), acked: never}
	key := rand.N(topicsPerPublisher)
	m.Publish = mqtt.Publish{PacketID: p.lastID, QoS: p.qos, Retain: key == 1, Topic: []byte(dataTopic(p.firstTopic + key)), Payload: fmt.Append(nil, m.number)}
	p.messages, p.inFlight = append(p.messages, m), append(p.inFlight, m)
	return m
}

func (p *publisher) transmit(c *conn, m *message) {
	if m.acked != never {
		c.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: m.PacketID})
		return
	}
	m.Dup = m.sendings > 0
	m.sendings++
	c.send(&m.Publish)
}

func (p *publisher) answered(c *conn, ack *mqtt.Ack) {
	i := p.indexOf(ack.PacketID)
	if i < 0 {
		p.violate("protocol: %v got %v for the unused identifier %d", p, ack.Type, ack.PacketID)
		return
	}
	if ack.Type != mqtt.PUBCOMP && ack.Code < 0x80 {
		p.inFlight[i].acked = p.now()
		if ack.Type == mqtt.PUBREC {
			p.transmit(c, p.inFlight[i])
			return
		}
	}
	p.inFlight = slices.Delete(p.inFlight, i, i+1)
}

// A subscriber comes and goes until the process ends.
type subscriber struct {
	name, filter string
	qos          byte
	clean        bool

	user          *user
	subscriptions []*subscription          // one for each session
	unreleased    map[uint16]time.Duration // when each identifier with QoS 2 came that awaits its PUBREL
}

// A subscription is what one session has received.
type subscription struct {
	asked, granted time.Duration
	deliveries     []delivery
	retained       []*message
}

type delivery struct {
	*message
	at time.Duration
}

func (o *org) addSubscriber(s subscriber) {
	s.user = o.newUser(s.name)
	o.subscribers = append(o.subscribers, &s)
	o.newMachine("main").Start(func(context.Context) {
		for ; ; o.backOff() {
			connect := mqtt.Connect{CleanStart: s.clean}
			connect.Properties.ReceiveMaximum = mqtt.Some(pick[uint16](2, 20, 500))
			if c := s.user.connect(connect); c != nil {
				s.use(c)
				if c.shed && s.clean && s.subscriptions[len(s.subscriptions)-1].granted != never {
					c.violate("loss: %v was moved, although it has no queue", s.user)
				}
				c.close()
			}
			if !o.ending && oneIn(4) {
				last() // so that a queue builds up
			}
		}
	})
	for began := o.now(); len(s.subscriptions) == 0 || s.subscriptions[0].granted == never; time.Sleep(50 * time.Millisecond) {
		if o.now() > began+recoveryTime {
			o.abort("%v cannot subscribe", s.user)
		}
	}
}

func (s *subscriber) use(c *conn) {
	if s.clean || len(s.subscriptions) == 0 {
		s.subscriptions = append(s.subscriptions, &subscription{asked: c.now(), granted: never})
		s.unreleased = map[uint16]time.Duration{}
	} else if !c.resumed {
		c.violate("loss: %v has lost its session", s.user)
	}
	current := s.subscriptions[len(s.subscriptions)-1]
	if current.granted == never {
		c.subscribe(s.filter, s.qos)
	}
	for left := 5 + rand.N(1000); left > 0; left-- { // so it leaves in the middle of an exchange
		packet, open := c.next(never)
		if !open {
			return
		}
		switch p := packet.(type) {
		case *mqtt.Suback:
			if p.Codes[0] >= 0x80 {
				return
			}
			current.granted = c.now()
		case *mqtt.Ack:
			delete(s.unreleased, p.PacketID)
			c.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: p.PacketID})
		case *mqtt.Publish:
			if !s.isRepeat(p) {
				current.receive(c.org, p)
			}
			answer := mqtt.PUBACK
			if p.QoS == 2 {
				answer, s.unreleased[p.PacketID] = mqtt.PUBREC, c.now()
			}
			if left > 1 {
				c.send(&mqtt.Ack{Type: answer, PacketID: p.PacketID})
			}
		}
	}
}

// isRepeat applies MQTT-4.3.3-10. It excuses the limit that the standby's guide states: a message that
// may have been sent before cannot free an identifier from a promotion's gap.
func (s *subscriber) isRepeat(p *mqtt.Publish) bool {
	since, held := s.unreleased[p.PacketID]
	excused := p.Dup && s.user.inGap(since-time.Second, since)
	return held && p.QoS == 2 && !excused
}

func (s *subscription) receive(o *org, p *mqtt.Publish) {
	if bytes.HasSuffix(p.Topic, []byte("/will")) {
		o.receiveWill(string(p.Payload))
		return
	}
	switch m := o.messageOf(string(p.Topic), string(p.Payload)); {
	case m == nil:
	case p.Retain:
		s.retained = append(s.retained, m)
	default:
		s.deliveries = append(s.deliveries, delivery{m, o.now()})
	}
}
