package broker

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// viewed counts the looks at retained messages that are open at one time.
type viewed struct {
	engine.Engine
	open, most atomic.Int64
}

func (e *viewed) Retained(ctx context.Context, org auth.OrgID, f topic.Filter) iter.Seq2[*engine.Message, error] {
	return func(yield func(*engine.Message, error) bool) {
		e.most.Store(max(e.most.Load(), e.open.Add(1)))
		defer e.open.Add(-1)
		for m, err := range e.Engine.Retained(ctx, org, f) {
			if !yield(m, err) {
				return
			}
		}
	}
}

// greedy returns a client that subscribes that often to what is retained,
// and reads nothing of it.
func (w *world) greedy(times int, nth func(int) []mqtt.Packet) *client {
	w.t.Helper()
	p := w.connect(mqtt.V5, "p", func(p *mqtt.Connect) { as(p, testOrg, "v") })
	p.send(&mqtt.Publish{Topic: []byte(filterOf(0)), Payload: []byte(strings.Repeat("x", 600<<10)), QoS: 1, PacketID: 1, Retain: true})
	p.expectAck(mqtt.PUBACK, 1, mqtt.Success)
	c := newClient(w.t, w.dial(nil), mqtt.V5) // it does not listen
	c.send(hello(mqtt.V5, "c", nil))
	expect[*mqtt.Connack](c)
	go func() {
		for i := range times {
			var packets []byte
			for _, p := range nth(i) {
				packets = p.Append(packets, mqtt.V5)
			}
			if _, err := c.nc.Write(packets); err != nil {
				return
			}
		}
	}()
	synctest.Wait()
	return c
}

// sameFilter subscribes to everything, each time.
func sameFilter(int) []mqtt.Packet {
	return []mqtt.Packet{&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "#"}}}}
}

// filterOf returns the nth of 2,048 filters that all match the first of them, which has no wildcard.
func filterOf(n int) string {
	return strings.NewReplacer("0", "a/", "1", "+/").Replace(fmt.Sprintf("%011b", n))
}

// newFilter subscribes to another filter each time, and keeps only the first four.
func newFilter(i int) []mqtt.Packet {
	packets := []mqtt.Packet{&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: filterOf(i)}}}}
	if i < 4 {
		return packets
	}
	return append(packets, &mqtt.Unsubscribe{PacketID: 2, Filters: []string{filterOf(i)}})
}

// However often a client subscribes, few views of the store are open for it.
func TestRetainedViewsAreBounded(t *testing.T) {
	var e *viewed
	bubble(t, func(c *Config) { e = &viewed{Engine: c.Engine}; c.Engine = e }, func(t *testing.T, w *world) {
		w.greedy(200, newFilter)
		if n := e.most.Load(); n > maxOpened+1 {
			t.Errorf("%d views were open at one time", n)
		}
	})
}

// Subscribing again to the same filter leaves one copy waiting.
func TestRetainedJobsAreReplaced(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		w.greedy(200, sameFilter)
		for _, c := range w.b.allConns() {
			c.out.mu.Lock()
			if n := len(c.out.jobs); n > 1 {
				t.Errorf("%d copies wait", n)
			}
			c.out.mu.Unlock()
		}
	})
}

// Who subscribes to ever new filters, and does not read what is retained, is ended.
func TestWaitingForRetainedIsBounded(t *testing.T) {
	log := quota.NewLog(nil)
	limits := quota.Limits{}.With(quota.ClientSubscriptions, 5)
	bubble(t, func(c *Config) { c.Limits, c.LimitLog = limits, log }, func(t *testing.T, w *world) {
		w.greedy(maxJobs+100, newFilter)
		event(t, log, testOrg, quota.ClientSubscriptions, quota.Ended)
	})
}
