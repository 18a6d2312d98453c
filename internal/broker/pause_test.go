package broker

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A leased broker learns of its clients' rights from a part of the server that can be away.
type leased struct {
	*stable
	auth.Verifier
	lapsed, failing atomic.Bool
	renewals        atomic.Int64
	verified        atomic.Pointer[func()] // runs between a login's check and its answer
}

func (l *leased) Verify(ctx context.Context, c auth.Credentials) (*auth.Grant, error) {
	if then := l.verified.Load(); then != nil {
		defer (*then)()
	}
	return l.Verifier.Verify(ctx, c)
}

var errNoAnswer = errs.E(errs.Unavailable, "control does not answer")

func (l *leased) Renew(ctx context.Context, r auth.Ref) (*auth.Grant, error) {
	if l.lapsed.Load() || l.failing.Load() {
		return nil, errNoAnswer
	}
	l.renewals.Add(1)
	return l.Verifier.Renew(ctx, r)
}

func withLease(t *testing.T, run func(*testing.T, *leased)) {
	l := new(leased)
	durably(t, func(c *Config) {
		l.Verifier, c.Verifier = c.Verifier, l
		c.Lease = func() error {
			if l.lapsed.Load() {
				return errNoAnswer
			}
			return nil
		}
	}, func(t *testing.T, s *stable) {
		l.stable = s
		run(t, l)
	})
}

// relink ends a lapse during which changes may have been missed.
func (l *leased) relink() {
	l.b.Doubt()
	l.lapsed.Store(false)
	l.b.Resume()
}

// post publishes for a part of the server.
func (l *leased) post(payload string) {
	name, _ := topic.ParseName("a")
	l.open.Publish(l.t.Context(), &engine.Message{Org: testOrg, Topic: name, Payload: []byte(payload), QoS: 1}, nil)
}

// Without a lease nothing passes and nobody is disconnected. Afterwards everything arrives, in order.
func TestPause(t *testing.T) {
	withLease(t, func(_ *testing.T, l *leased) {
		queued, clean, sender := l.connect(mqtt.V5, "queued", lasting), l.connect(mqtt.V311, "clean", nil), l.connect(mqtt.V311, "sender", nil)
		queued.sub("a", 1)
		clean.sub("a", 1)
		l.lapsed.Store(true)
		l.post("first")
		l.post("second")
		sender.send(pub("a", "third", 1, 1))
		time.Sleep(MaxPause - time.Second)
		for _, c := range []*client{queued, clean, sender} {
			c.silent()
		}
		clean.ping()

		l.relink()
		sender.expectAck(mqtt.PUBACK, 1, mqtt.Success)
		for _, c := range []*client{queued, clean} {
			c.receive("a", "first")
			c.receive("a", "second")
			c.receive("a", "third")
		}
	})
}

// A revocation that the broker has not heard of holds for everything that waited during the pause.
func TestRevokedDuringAPause(t *testing.T) {
	withLease(t, func(t *testing.T, l *leased) {
		other := func(p *mqtt.Connect) { as(p, testOrg, "v") }
		witness, idle := l.connect(mqtt.V5, "witness", other), l.connect(mqtt.V5, "idle", nil)
		receiver, sender := l.connect(mqtt.V5, "receiver", nil), l.connect(mqtt.V5, "sender", nil)
		witness.sub("b", 1)
		receiver.sub("a", 1)
		l.lapsed.Store(true)
		l.dir.mu.Lock()
		l.dir.users["abc123/u"].refused = errs.E(errs.Denied, "disabled")
		l.dir.mu.Unlock()
		l.post("secret")
		sender.send(pub("b", "forged", 1, 1))
		time.Sleep(time.Second)

		l.relink()
		for _, c := range []*client{receiver, sender, idle} {
			if got := expect[*mqtt.Disconnect](c); got.Code != mqtt.AdministrativeAction {
				t.Errorf("ended with %v", got.Code)
			}
		}
		witness.silent()
	})
}

// A client whose rights have changed waits while they cannot be read, and is disconnected if that lasts.
func TestPauseOfOneClient(t *testing.T) {
	withLease(t, func(t *testing.T, l *leased) {
		c, other := l.connect(mqtt.V5, "c", nil), l.connect(mqtt.V5, "other", func(p *mqtt.Connect) { as(p, testOrg, "v") })
		c.sub("a", 1)
		l.failing.Store(true)
		l.dir.set(testOrg, "u", func(*user) {})
		synctest.Wait()
		other.publish("a", "held")
		time.Sleep(time.Second)
		c.silent()
		l.failing.Store(false)
		c.receive("a", "held")

		l.failing.Store(true)
		began := time.Now()
		l.dir.set(testOrg, "u", func(*user) {})
		if code := c.closed(); code != mqtt.ServerBusy || time.Since(began).Round(time.Second) != MaxPause {
			t.Errorf("ended with %v after %v", code, time.Since(began))
		}
		other.ping()
	})
}

// Only the clients that DoubtSome picks are asked about, and nothing passes for them before that.
func TestDoubtSome(t *testing.T) {
	withLease(t, func(t *testing.T, l *leased) {
		witness := l.connect(mqtt.V5, "witness", func(p *mqtt.Connect) { as(p, testOrg, "v") })
		idle, active := l.connect(mqtt.V5, "idle", nil), l.connect(mqtt.V5, "active", nil)
		witness.sub("a", 1)
		active.sub("a", 1)
		l.lapsed.Store(true)
		l.dir.mu.Lock()
		l.dir.users["abc123/u"].refused = errs.E(errs.Denied, "disabled")
		l.dir.mu.Unlock()
		l.post("secret")
		active.send(pub("a", "forged", 1, 1))
		time.Sleep(time.Second)

		l.renewals.Store(0)
		l.b.DoubtSome(func(r auth.Ref) bool { return r.Principal.ID == "u" })
		l.lapsed.Store(false)
		l.b.Resume()
		expect[*mqtt.Disconnect](idle)
		expect[*mqtt.Disconnect](active)
		witness.receive("a", "secret")
		witness.silent()
		if got := l.renewals.Load(); got != 2 {
			t.Errorf("%d checks, want 2", got)
		}
	})
}

// DoubtSome cannot see a login that the previous leader has answered, so that one asks again by itself.
func TestDoubtSomeDuringALogin(t *testing.T) {
	withLease(t, func(t *testing.T, l *leased) {
		relink := func() { l.b.DoubtSome(func(auth.Ref) bool { return true }) }
		l.verified.Store(&relink)
		l.connect(mqtt.V5, "c", nil)
		if got := l.renewals.Load(); got != 1 {
			t.Errorf("%d checks, want 1", got)
		}
	})
}
