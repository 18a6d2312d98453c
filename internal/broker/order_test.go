package broker

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// A persistent subscriber gets one publisher's messages in their order, whatever their QoS, and without a delay.
func TestOrderAcrossQoS(t *testing.T) {
	for _, levels := range []string{"10", "01", "20", "1010", "0110010001", "120210", strings.Repeat("10", 15)} {
		t.Run(levels, func(t *testing.T) {
			for _, retained := range []bool{false, true} {
				durably(t, nil, func(t *testing.T, s *stable) {
					c := s.resume(mqtt.V5, "c", false, lasting)
					c.sub("lamp", 1)
					var burst []mqtt.Packet
					for i, level := range []byte(levels) {
						m := pub("lamp", fmt.Sprint(i), level-'0', uint16(i+1)*uint16(min(level-'0', 1)))
						m.Retain = retained
						burst = append(burst, m)
					}
					p := s.connect(mqtt.V5, "p", asV)
					begun := time.Now()
					p.send(burst...)
					for i := range levels {
						c.receive("lamp", fmt.Sprint(i))
					}
					c.came(begun)
					if retained {
						late := s.connect(mqtt.V5, "late", nil)
						late.sub("lamp", 1)
						late.receive("lamp", fmt.Sprint(len(levels)-1))
					}
				})
			}
		})
	}
}

// The order holds for a publisher whose commits are delayed, and for a member of a group.
func TestOrderOfPacedPublisher(t *testing.T) {
	for _, f := range []string{"lamp", "$share/g/lamp"} {
		durably(t, nil, func(t *testing.T, s *stable) {
			c := s.resume(mqtt.V5, "c", false, lasting)
			c.sub(f, 1)
			p := s.connect(mqtt.V5, "p", asV)
			for round := range uint16(50) {
				begun := time.Now()
				p.send(pub("lamp", "on", 1, round+1), pub("lamp", "off", 0, 0))
				acked(c, c.receive("lamp", "on"))
				c.receive("lamp", "off")
				c.came(begun)
				time.Sleep(30 * time.Millisecond)
			}
		})
	}
}

// An entry that expires in the queue does not keep the messages behind it waiting for good.
func TestOrderBehindExpiredEntry(t *testing.T) {
	durably(t, nil, func(t *testing.T, s *stable) {
		c, p, first := behindFullWindow(s)
		p.send(expires(pub("lamp", "expires", 1, 1), 1))
		c.receive("lamp", "off")
		time.Sleep(time.Second)
		acked(c, first)
		acked(c, c.receive("lamp", "on"))
		c.silent()
		p.send(pub("lamp", "waits once", 0, 0))
		c.receive("lamp", "waits once")
		begun := time.Now()
		p.send(pub("lamp", "at once", 0, 0))
		c.receive("lamp", "at once")
		c.came(begun)
	})
}

// behindFullWindow returns a subscriber whose window is full with the message "first". The message
// "on" waits in its queue, and "off" with QoS 0 waits behind that.
func behindFullWindow(s *stable) (subscriber, publisher *client, first *mqtt.Publish) {
	c := s.resume(mqtt.V5, "c", false, func(p *mqtt.Connect) {
		lasting(p)
		p.Properties.ReceiveMaximum = mqtt.Some[uint16](1)
	})
	c.sub("#", 1)
	p := s.connect(mqtt.V5, "p", asV)
	p.publish("lamp", "first")
	first = c.receive("lamp", "first")
	p.publish("lamp", "on")
	p.send(pub("lamp", "off", 0, 0))
	c.silent()
	return c, p, first
}

// The wait of one publisher's message holds up no other publisher.
func TestOrderBehindFullWindow(t *testing.T) {
	durably(t, nil, func(t *testing.T, s *stable) {
		c, _, first := behindFullWindow(s)
		s.connect(mqtt.V5, "other", asV).send(pub("meter", "1", 0, 0))
		c.receive("meter", "1")
		acked(c, first)
		c.receive("lamp", "on")
		c.receive("lamp", "off")
	})
}

// Messages with QoS 0 on one topic stay in order when their publisher connects again.
func TestOrderOfQoS0AfterReconnect(t *testing.T) {
	durably(t, nil, func(t *testing.T, s *stable) {
		c, p, first := behindFullWindow(s)
		p.bye()
		s.connect(mqtt.V5, "p", asV).send(pub("lamp", "dimmed", 0, 0))
		c.silent()
		acked(c, first)
		for _, payload := range []string{"on", "off", "dimmed"} {
			c.receive("lamp", payload)
		}
	})
}

// A subscriber that does not keep up waits once, and has the order again when it has caught up.
func TestOrderIsGivenUpForSlowSubscriber(t *testing.T) {
	durably(t, nil, func(t *testing.T, s *stable) {
		c, p, first := behindFullWindow(s)
		due := time.Now().Add(time.Second)
		c.receive("lamp", "off")
		c.came(due)
		p.publish("lamp", "queued")
		p.send(pub("lamp", "at once", 0, 0))
		c.receive("lamp", "at once")
		c.came(due)

		acked(c, first)
		acked(c, c.receive("lamp", "on"))
		acked(c, c.receive("lamp", "queued"))
		synctest.Wait()
		p.send(pub("lamp", "on", 1, 1), pub("lamp", "off", 0, 0))
		c.receive("lamp", "on")
		c.receive("lamp", "off")
	})
}

// The memory for waiting messages is bounded, and none is dropped for it.
func TestOrderIsGivenUpBeyondItsMemory(t *testing.T) {
	durably(t, nil, func(t *testing.T, s *stable) {
		c, p, _ := behindFullWindow(s)
		begun, payload := time.Now(), strings.Repeat("x", minAttached)
		const many = maxOrderBytes / minAttached
		for range many {
			p.send(pub("lamp", payload, 0, 0))
		}
		c.receive("lamp", "off")
		for range many {
			c.receive("lamp", payload)
		}
		c.came(begun)
	})
}

func TestOrderOfLargeMessages(t *testing.T) {
	durably(t, nil, func(t *testing.T, s *stable) {
		c, p, first := behindFullWindow(s)
		large := strings.Repeat("x", 100<<10)
		for range 3 {
			p.send(pub("lamp", large, 0, 0))
		}
		c.silent()
		acked(c, first)
		c.receive("lamp", "on")
		c.receive("lamp", "off")
		for range 3 {
			c.receive("lamp", large)
		}
	})
}

// A waiting message does not follow the retained message of a later subscription.
func TestOrderBeforeRetained(t *testing.T) {
	durably(t, nil, func(t *testing.T, s *stable) {
		c, p, _ := behindFullWindow(s)
		p.send(retain("lamp", "dimmed", 0, 0))
		c.silent()
		c.send(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "lamp"}}})
		c.receive("lamp", "off")
		c.receive("lamp", "dimmed")
		expect[*mqtt.Suback](c)
		c.receive("lamp", "dimmed")
	})
}

// A message that waits when the connection breaks is counted as dropped.
func TestOrderCountsWhatIsLeft(t *testing.T) {
	durably(t, nil, func(t *testing.T, s *stable) {
		c, _, _ := behindFullWindow(s)
		c.cut()
		synctest.Wait()
		if n := s.b.metrics.dropSlow.Load(); n != 1 {
			t.Errorf("%d messages count as dropped, want 1", n)
		}
	})
}
