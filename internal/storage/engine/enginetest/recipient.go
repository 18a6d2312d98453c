package enginetest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// timeout bounds the wait for anything that must happen.
const timeout = patience

// mayReceive returns rights to receive what some filters match.
func mayReceive(t *testing.T, filters ...string) *auth.Reception {
	r := new(auth.Reception)
	for _, f := range filters {
		r.Rules = append(r.Rules, auth.Rule{Action: auth.Receive, Filter: filter(t, f)})
	}
	return r
}

func (c *client) describe(r engine.Recipient) {
	c.t.Helper()
	if err := c.session.SetRecipient(context.Background(), r); err != nil {
		c.t.Fatalf("set the recipient of %s: %v", c.id.Client, err)
	}
}

// await returns the payloads of the next n messages, whether they are delivered or queued, and acknowledges them.
func (c *client) await(n int) (payloads []string) {
	c.t.Helper()
	for {
		for _, d := range c.take() {
			payloads = append(payloads, d.payload)
			if d.Ticket != 0 {
				c.session.Ack(d.Ticket)
			}
		}
		entries := c.read()
		for _, e := range entries {
			payloads = append(payloads, string(e.Message.Payload))
		}
		c.ack(entries)
		if len(payloads) >= n {
			return payloads
		}
		select {
		case <-c.wake:
		case <-c.arrived:
		case <-time.After(timeout):
			c.t.Fatalf("%s has got %d of %d messages", c.id.Client, len(payloads), n)
		}
	}
}

// wantAll waits for some messages, in any order.
func (c *client) wantAll(want ...string) {
	c.t.Helper()
	got := c.await(len(want))
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		c.t.Fatalf("%s has got %q, want %q", c.id.Client, got, want)
	}
}

// numbers returns the texts of the numbers below n.
func numbers(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint(i))
	}
	return all
}

// A message that a session may not receive takes no room in its queue. That holds for live and retained
// messages, and for online and offline sessions.
func testForbiddenTakesNoRoom(t *testing.T, s Store) {
	e := s.Open(t)
	publish(t, e, "a", "t/secret", "retained", 1, retain)
	guest := claim(t, e, sid("a", "guest"), time.Hour, queue(3))
	guest.describe(engine.Recipient{Rights: mayReceive(t, "t/guest")})
	guest.subscribe("#", 1, always)
	for range 10 {
		publish(t, e, "a", "t/secret", "live", 1)
	}
	publish(t, e, "a", "t/guest", "own", 1)
	if got := stats(t, e, "a").Queued; got != 1 {
		t.Errorf("%d messages are queued, want 1", got)
	}
	guest.close(time.Hour)
	for range 10 { // whether or not the engine has confirmed the rights since
		publish(t, e, "a", "t/secret", "away", 1)
	}
}

// Messages whose right was taken away leave a queue that is filling up.
func testForbiddenMakesRoom(t *testing.T, s Store) {
	e := s.Open(t)
	c := claim(t, e, sid("a", "c"), time.Hour, queue(300))
	c.subscribe("t/#", 1)
	publish(t, e, "a", "t/kept", "kept", 1)
	for range 299 {
		publish(t, e, "a", "t/taken", "taken", 1)
	}
	c.describe(engine.Recipient{Rights: mayReceive(t, "t/kept")})
	awaitQueued(t, e, "a", 1)
	c.wantRead("kept")
}

// A subscription queues nothing while the rights do not allow its filter, whether it was made before or after they were set.
func testSuspended(t *testing.T, s Store) {
	e := s.Open(t)
	rights := mayReceive(t, "#")
	rights.Subscribing = new(auth.SubscribeRights)
	before, after := claim(t, e, sid("a", "before"), time.Hour), claim(t, e, sid("a", "after"), time.Hour)
	before.subscribe("t/#", 1)
	before.describe(engine.Recipient{Rights: rights})
	after.describe(engine.Recipient{Rights: rights})
	after.subscribe("t/#", 1)
	publish(t, e, "a", "t/x", "suspended", 1)
	before.describe(engine.Recipient{})
	after.describe(engine.Recipient{})
	publish(t, e, "a", "t/x", "resumed", 1)
	before.wantRead("resumed")
	after.wantRead("resumed")
}

// awaitQueued waits until an organisation's queues hold want messages in total.
func awaitQueued(t *testing.T, e engine.Engine, org string, want int64) {
	t.Helper()
	for deadline := time.Now().Add(timeout); stats(t, e, org).Queued != want; settle(t, e) {
		if time.Now().After(deadline) {
			t.Fatalf("%d messages are queued, want %d", stats(t, e, org).Queued, want)
		}
	}
}
