package broker

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

const (
	pictureSize = 400_000
	pictures    = 24
)

// A slowLink is read at 20 Mbit/s.
type slowLink struct{ net.Conn }

func (l slowLink) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	time.Sleep(time.Duration(n) * 400 * time.Nanosecond)
	return n, err
}

// subscriber subscribes a client on a slow link, which reads only when the test has it do so.
func (w *world) subscriber(id, filter string, qos byte, f func(*mqtt.Connect)) *client {
	w.t.Helper()
	c := newClient(w.t, slowLink{w.dial(nil)}, mqtt.V5)
	c.send(hello(mqtt.V5, id, f))
	expect[*mqtt.Connack](c)
	c.sub(filter, qos)
	return c
}

func ofOrg(org auth.OrgID) func(*mqtt.Connect) { return func(p *mqtt.Connect) { as(p, org, "u") } }

func withQueue(p *mqtt.Connect) { p.Properties.SessionExpiry = mqtt.Some(uint32(3600)) }

// numbered returns a payload that differs from others only in its middle, as those of a fixed format do.
func numbered(n, size int) string {
	half := strings.Repeat("j", size/2)
	return fmt.Sprint(half, n, half)
}

func (c *client) publishNumbered(name string, count, size int) {
	c.t.Helper()
	for n := range count {
		c.publish(name, numbered(n, size))
	}
}

// receiveNumbered requires those messages in order, and acknowledges them. It may run beside the test.
func (c *client) receiveNumbered(count, size int) {
	for n := range count {
		p, err := c.packet()
		m, ok := p.(*mqtt.Publish)
		if !ok || string(m.Payload) != numbered(n, size) || m.Dup {
			c.t.Errorf("message %d of %d is missing: got %T, %v", n, count, p, err)
			return
		}
		if m.QoS > 0 {
			c.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: m.PacketID})
		}
	}
}

// budgetIsFree requires that nothing is charged.
func (w *world) budgetIsFree() {
	w.t.Helper()
	synctest.Wait()
	b := w.b.outbound
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used.Load() != 0 || b.largeBuffers.Load() != 0 || len(b.messages) != 0 || len(b.holders) != 0 {
		w.t.Errorf("left: %d bytes, %d large buffers, %d messages, %d holders", b.used.Load(), b.largeBuffers.Load(), len(b.messages), len(b.holders))
	}
}

// withBudget sets the outbound budget and the log of limits.
func withBudget(bytes int64, log *quota.Log) func(*Config) {
	return func(c *Config) { c.OutboundBytes, c.LimitLog = bytes, log }
}

func TestReadingSubscriberSurvivesBurst(t *testing.T) {
	for _, burst := range []struct{ count, size int }{{pictures, pictureSize}, {20_000, 100}} {
		for _, tt := range []struct {
			name    string
			qos     byte
			session func(*mqtt.Connect)
		}{{"clean qos 0", 0, nil}, {"clean qos 1", 1, nil}, {"persistent qos 0", 0, withQueue}, {"persistent qos 1", 1, withQueue}} {
			if tt.name == "persistent qos 1" && burst.count > pictures {
				continue // that is the queue's job
			}
			t.Run(fmt.Sprint(burst.count, " ", tt.name), func(t *testing.T) {
				bubble(t, nil, func(t *testing.T, w *world) {
					viewer := w.subscriber("viewer", "a", tt.qos, tt.session)
					w.connect(mqtt.V5, "camera", nil).publishNumbered("a", burst.count, burst.size)
					viewer.receiveNumbered(burst.count, burst.size)
					viewer.ping()
					w.budgetIsFree()
				})
			})
		}
	}
}

func TestBurstWaitsBehindRetainedMessages(t *testing.T) {
	for qos := range byte(2) {
		bubble(t, nil, func(t *testing.T, w *world) {
			camera := w.connect(mqtt.V5, "camera", nil)
			const retained = 5
			for n := range retained {
				p := pub(fmt.Sprint("a/", n), numbered(0, pictureSize), 1, 1)
				p.Retain = true
				camera.send(p)
				camera.expectAck(mqtt.PUBACK, 1, mqtt.Success)
			}
			viewer := w.subscriber("viewer", "a/#", qos, nil)
			camera.publishNumbered("a/live", pictures, pictureSize)
			for range retained {
				viewer.receiveNumbered(1, pictureSize)
			}
			viewer.receiveNumbered(pictures, pictureSize)
			w.budgetIsFree()
		})
	}
}

// Stalled clients hold less each than the reader needs, and more than the budget together.
func TestStalledSubscribersGiveWay(t *testing.T) {
	const budget, stalled, each = 16 << 20, 30, 3
	for _, org := range []auth.OrgID{testOrg, "other1"} {
		for qos := range byte(2) {
			t.Run(fmt.Sprint(org, " qos ", qos), func(t *testing.T) {
				log := quota.NewLog(nil)
				bubble(t, withBudget(budget, log), func(t *testing.T, w *world) {
					source := w.connect(mqtt.V5, "source", ofOrg(org))
					for n := range stalled {
						name := fmt.Sprint("stalled/", n)
						w.subscriber(name, name, qos, ofOrg(org))
						source.publishNumbered(name, each, pictureSize)
						if used := w.b.outbound.used.Load(); used > budget+pictureSize+1000 {
							t.Fatalf("%d bytes are used", used)
						}
					}
					time.Sleep(stallTime)

					viewer := w.subscriber("viewer", "a", qos, nil)
					w.connect(mqtt.V5, "camera", nil).publishNumbered("a", pictures, pictureSize)
					viewer.receiveNumbered(pictures, pictureSize)

					time.Sleep(time.Minute) // the stalled ones time out
					w.budgetIsFree()
					var counted uint64
					for _, e := range log.Events(string(org)) {
						if e.Limit != quota.ClientOutbound || e.Client == "viewer" {
							t.Errorf("event %+v", e)
						}
						counted += uint64(e.Count)
					}
					if dropped := w.b.Snapshot().DroppedSlow; dropped == 0 || counted != dropped {
						t.Errorf("%d dropped, %d in events", dropped, counted)
					}
				})
			})
		}
	}
}

// None of the other organisation's clients counts as stalled, and each holds less than the viewer.
func TestLargestOrganisationGivesWay(t *testing.T) {
	bubble(t, withBudget(24<<20, nil), func(t *testing.T, w *world) {
		viewer := w.subscriber("viewer", "a", 1, nil)
		const crowd = 20
		for n := range crowd {
			w.subscriber(fmt.Sprint(n), fmt.Sprint(n), 1, ofOrg("other1"))
		}
		w.connect(mqtt.V5, "camera", nil).publishNumbered("a", pictures, pictureSize)
		source := w.connect(mqtt.V5, "source", ofOrg("other1"))
		for n := range crowd {
			source.publishNumbered(fmt.Sprint(n), 4, pictureSize)
		}
		viewer.receiveNumbered(pictures, pictureSize)
		if w.b.Snapshot().DroppedSlow == 0 {
			t.Error("nobody gave way")
		}
	})
}

// A persistent session that gives way loses only its connection.
func TestStalledQueuesAreBounded(t *testing.T) {
	const budget, stalled, each = 4 << 20, 16, 4
	durably(t, withBudget(budget, nil), func(t *testing.T, s *stable) {
		resume := func(p *mqtt.Connect) {
			withQueue(p)
			p.CleanStart = false
		}
		source := s.connect(mqtt.V5, "source", nil)
		for n := range stalled {
			s.subscriber(fmt.Sprint(n), fmt.Sprint(n), 1, resume)
			source.publishNumbered(fmt.Sprint(n), each, pictureSize)
			synctest.Wait()
			if used := s.b.outbound.used.Load(); used > budget {
				t.Fatalf("%d bytes are used", used)
			}
		}
		// An ended connection stays open for up to urgentTimeout, to write its DISCONNECT.
		// After this time those are closed, and those that are left give way to a reader.
		time.Sleep(stallTime)
		if s.b.Snapshot().Connected > stalled {
			t.Error("nobody gave way")
		}
		for n := range stalled {
			c := s.connect(mqtt.V5, fmt.Sprint(n), resume)
			for k := range each {
				c.receive(fmt.Sprint(n), numbered(k, pictureSize))
			}
		}
	})
}

// Twenty copies of the burst would be ten times the budget.
func TestSubscribersShareOneCopy(t *testing.T) {
	const count = 5
	bubble(t, withBudget(4<<20, nil), func(t *testing.T, w *world) {
		var viewers []*client
		for n := range 20 {
			viewers = append(viewers, w.subscriber(fmt.Sprint(n), "a", byte(n%2), nil))
		}
		w.connect(mqtt.V5, "camera", nil).publishNumbered("a", count, pictureSize)
		var reading sync.WaitGroup
		for _, c := range viewers {
			reading.Go(func() { c.receiveNumbered(count, pictureSize) })
		}
		reading.Wait()
		w.budgetIsFree()
	})
}

func TestWaitingMessagesKeepTheirOrder(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		viewer := w.subscriber("viewer", "a", 1, nil)
		camera := w.connect(mqtt.V5, "camera", nil)
		for n := range pictures / 2 {
			camera.send(pub("a", numbered(2*n, pictureSize), 0, 0))
			camera.publish("a", numbered(2*n+1, pictureSize))
		}
		viewer.receiveNumbered(pictures, pictureSize)
	})
}

// A client that forgets an acknowledgement still gets QoS 0, and is told the real reason in the end.
func TestClosedWindow(t *testing.T) {
	bubble(t, func(c *Config) { c.Limits = c.Limits.With(quota.ClientOutbound, 16<<10) }, func(t *testing.T, w *world) {
		c := w.connect(mqtt.V5, "c", func(p *mqtt.Connect) { p.Properties.ReceiveMaximum = mqtt.Some(uint16(1)) })
		c.sub("a", 1)
		source := w.connect(mqtt.V5, "source", nil)
		source.publishNumbered("a", 3, 1000)
		source.send(pub("a", "passes", 0, 0))
		c.receive("a", numbered(0, 1000))
		c.receive("a", "passes")

		source.publishNumbered("a", 20, 1000)
		why, _ := expect[*mqtt.Disconnect](c).Properties.ReasonString.Get()
		if !strings.Contains(why, "more than 16384 bytes wait (limit client.outbound)") {
			t.Errorf("reason %q", why)
		}
		w.budgetIsFree()
	})
}

// QoS 0 messages that wait when the server ends a connection are counted, whichever list they wait in.
func TestWaitingMessagesCountWhenTheServerEndsTheConnection(t *testing.T) {
	ends := map[string]func(*Broker){
		"redirect": func(b *Broker) { b.Redirect(&Redirect{Reason: "moved"}) },
		"busy":     func(b *Broker) { b.DisconnectAll(errors.New("the store is away")) },
	}
	for name, end := range ends {
		for _, held := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " held ", held), func(t *testing.T) {
				log := quota.NewLog(nil)
				bubble(t, withBudget(64<<20, log), func(t *testing.T, w *world) {
					w.subscriber("stalled", "a", 0, nil)
					stalled := w.b.allConns()[0]
					if held {
						stalled.out.mu.Lock()
						stalled.out.hold++
						stalled.out.mu.Unlock()
					}
					w.connect(mqtt.V5, "camera", nil).publishNumbered("a", 10, pictureSize)
					synctest.Wait()
					stalled.out.mu.Lock()
					waiting := len(stalled.out.held) + len(stalled.out.pendingQoS0)
					stalled.out.mu.Unlock()

					end(w.b)
					time.Sleep(time.Minute)
					events, dropped := log.Events(string(testOrg)), w.b.Snapshot().DroppedSlow
					if waiting == 0 || dropped != uint64(waiting) || len(events) != 1 || events[0].Count != int64(waiting) {
						t.Errorf("%d waited, %d are counted, and the events are %+v", waiting, dropped, events)
					}
				})
			})
		}
	}
}

// A long backlog of QoS 0 does not keep the queue's messages from a slow client.
func TestQueueTakesTurnsWithQoS0(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		viewer := w.subscriber("viewer", "#", 1, withQueue)
		camera := w.connect(mqtt.V5, "camera", nil)
		for n := range pictures {
			camera.send(pub("picture", numbered(n, pictureSize), 0, 0))
		}
		camera.publish("alarm", "open")
		for range pictures / 2 {
			if string(expect[*mqtt.Publish](viewer).Topic) == "alarm" {
				return
			}
		}
		t.Error("the alarm waits behind the pictures")
	})
}
