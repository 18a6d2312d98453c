package broker

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/cluster/remoteengine/remotetest"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A movable is a broker whose organisations can leave, and whose control can be away.
type movable struct {
	*stable
	auth.Verifier
	left, away atomic.Bool
}

func (m *movable) Renew(ctx context.Context, r auth.Ref) (*auth.Grant, error) {
	switch {
	case m.away.Load():
		return nil, errs.E(errs.Unavailable, "control is away")
	case r.Principal.Kind == auth.AnyKind:
		return nil, errs.E(errs.Unauthenticated, "the organisation exists")
	}
	return m.Verifier.Renew(ctx, r)
}

func movably(t *testing.T, run func(*testing.T, *movable)) {
	m := new(movable)
	durably(t, func(c *Config) {
		m.Verifier, c.Verifier = c.Verifier, m
		c.Local = func(engine.PartitionID) bool { return !m.left.Load() }
	}, func(t *testing.T, s *stable) {
		m.stable = s
		run(t, m)
	})
}

func (m *movable) adopt() {
	require.OK(m.t, m.b.Adopt(m.t.Context(), m.open))
}

// after checks the published wills and the persistent sessions once d has passed.
func (m *movable) after(d time.Duration, wills uint64, sessions int64) {
	m.t.Helper()
	time.Sleep(d)
	s, err := m.open.Stats(m.t.Context(), auth.Principal{})
	if got := m.b.metrics.wills.Load(); got != wills || s.Persistent != sessions || err != nil {
		m.t.Fatalf("%d wills, %d sessions, %v; want %d and %d", got, s.Persistent, err, wills, sessions)
	}
}

func (m *movable) deleteUser() {
	m.dir.set(testOrg, "u", func(*user) { delete(m.dir.users, "abc123/u") })
}

func TestReleaseLeavesWillsToAdopt(t *testing.T) {
	movably(t, func(t *testing.T, m *movable) {
		c := m.connect(mqtt.V5, "c", willed(0))
		m.connect(mqtt.V5, "delayed", willed(3)).cut()
		m.after(time.Second, 0, 2)
		m.b.Release(func(engine.PartitionID) bool { return true })
		m.after(5*time.Second, 0, 2)
		c.ping()
		m.adopt()
		m.adopt()
		m.after(time.Second, 1, 2)
	})
}

func TestAdoptAfterACrash(t *testing.T) {
	movably(t, func(t *testing.T, m *movable) {
		m.connect(mqtt.V5, "c", willed(0))
		m.crash(0)
		m.after(time.Second, 0, 1)
		m.dir.setLimits(testOrg, "", quota.Limits{}.With(quota.OrgSessions, 1))
		synctest.Wait()
		m.away.Store(true)
		m.adopt()
		m.after(3*time.Second, 0, 1)
		_, err := m.open.Claim(t.Context(), engine.Claim{ID: engine.SessionID{Owner: auth.Principal{Org: testOrg}}, Expiry: time.Hour, Sink: newSink()})
		if errs.CodeOf(err) != errs.Exhausted {
			t.Errorf("a session over the limit: %v", err)
		}
		m.away.Store(false)
		m.after(time.Second, 1, 1)
	})
}

func TestOnlyTheOwnerDrops(t *testing.T) {
	movably(t, func(_ *testing.T, m *movable) {
		m.connect(mqtt.V5, "c", lasting).bye()
		m.connect(mqtt.V5, "c", func(p *mqtt.Connect) { lasting(p); as(p, testOrg, "v") }).bye()
		m.left.Store(true)
		m.deleteUser()
		m.after(time.Second, 0, 2)
		m.left.Store(false)
		m.adopt()
		m.after(time.Second, 0, 1)
	})
}

func TestDropIsRetried(t *testing.T) {
	movably(t, func(_ *testing.T, m *movable) {
		m.connect(mqtt.V5, "c", lasting).bye()
		m.away.Store(true)
		m.deleteUser()
		m.after(3*time.Second, 0, 1)
		m.away.Store(false)
		m.after(time.Second, 0, 0)
	})
}

func TestCommandWaitOnARemoteEngine(t *testing.T) {
	movably(t, func(t *testing.T, m *movable) {
		host, other := remotetest.Serve(t, m.open), newBubble(t)
		other.eng = host.Client(t)
		other.serve(func(c *Config) { c.Local = func(engine.PartitionID) bool { return false } })
		for want, happen := range map[string]func(){
			"200": func() { m.connect(mqtt.V5, "app", nil).publish("iot-2/type/t/id/d/cmd/c/fmt/json", "1") },
			"409": func() { m.await(`{}`).status() },
			"503": func() { host.Down(); host.Up() },
		} {
			c := other.await(`{"waitTimeSecs":60}`)
			time.Sleep(1100 * time.Millisecond)
			happen()
			if line := c.status(); !strings.Contains(line, want) {
				t.Errorf("answer %q, want %s", line, want)
			}
			synctest.Wait()
		}
	})
}
