package broker

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/mqtt/refusal"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// A CONNECT that the broker itself refuses is told of, with the reason; what the
// Verifier refuses is not: it knows itself.
func TestRefusedConnectsAreTold(t *testing.T) {
	var mu sync.Mutex
	var told []Refused
	w := start(t, func(c *Config) {
		c.Limits = quota.Limits{}.With(quota.ClientConnections, 1)
		c.Refused = func(r Refused) {
			mu.Lock()
			defer mu.Unlock()
			told = append(told, r)
		}
	})
	one := func(what string, reason RefusedReason, who string) {
		t.Helper()
		eventually(t, what, func() bool { mu.Lock(); defer mu.Unlock(); return len(told) > 0 })
		mu.Lock()
		defer mu.Unlock()
		if len(told) != 1 || told[0].Reason != reason || told[0].Who.ID != who || told[0].Address == "" {
			t.Errorf("%s: told %+v", what, told)
		}
		told = nil
	}
	w.connect(mqtt.V5, "first", nil)
	if _, ack := w.try(hello(mqtt.V5, "second", nil)); ack.Code != mqtt.QuotaExceeded {
		t.Fatalf("code %v", ack.Code)
	}
	one("a limit", RefusedLimit, "u")

	if _, ack := w.try(hello(mqtt.V5, "third", func(p *mqtt.Connect) { p.Password = []byte("wrong") })); ack.Code != mqtt.BadUserNameOrPassword {
		t.Fatalf("code %v", ack.Code)
	}
	newClient(t, w.dial(nil), mqtt.V5).raw([]byte{0x10, 0x07, 0x00, 0x04, 'M', 'Q', 'X', 'X', 0x05})
	one("no CONNECT", RefusedMalformed, "") // and only that

	if _, ack := w.try(hello(mqtt.V311, "", func(p *mqtt.Connect) { p.CleanStart = false })); ack.Code == mqtt.Success {
		t.Fatalf("code %v", ack.Code)
	}
	one("no name", RefusedMalformed, "")
}

func TestEveryRefusedConnectionIsCounted(t *testing.T) {
	const flood = 300
	log := refusal.NewLog(nil)
	bubble(t, func(c *Config) { c.Refusals = log }, func(t *testing.T, w *world) {
		synctest.Wait() // until it serves
		for range flood {
			w.b.recordConnect(failedHandshake("192.0.2.1", io.EOF))
		}
		if all := log.List(""); len(all) != 1 || all[0].Count != flood {
			t.Errorf("the log has %+v", all)
		}
	})
}

func TestFullDiskIsToldWithWhatItRefused(t *testing.T) {
	told := make(chan string, 10)
	log := quota.NewLog(nil)
	log.WatchBlocked(func(e quota.Event) { told <- e.Action })
	full := &fullDisk{}
	w := start(t, func(c *Config) {
		full.Engine = c.Engine
		c.Engine, c.LimitLog = full, log
	})
	c := w.connect(mqtt.V5, "c", nil)
	w.mem.refuse = engine.ErrDiskFull
	c.send(pub("a", "x", 1, 1))
	c.expectAck(mqtt.PUBACK, 1, mqtt.QuotaExceeded)
	full.on.Store(true)
	w.try(hello(mqtt.V5, "new", withQueue))
	if len(told) != 2 || <-told != "publish" || <-told != "connect" {
		t.Error("want one refused publish, and then one refused connect")
	}
}

// fullDisk is an engine that refuses new sessions while on is set.
type fullDisk struct {
	engine.Engine
	on atomic.Bool
}

func (e *fullDisk) Claim(ctx context.Context, k engine.Claim) (engine.Claimed, error) {
	if e.on.Load() {
		return engine.Claimed{}, engine.ErrDiskFull
	}
	return e.Engine.Claim(ctx, k)
}

// MQTT cannot tell a client that a subscription is suspended, so its owner must be able to find out.
func TestSuspendedSubscriptionIsARefusal(t *testing.T) {
	log := refusal.NewLog(nil)
	bubble(t, func(c *Config) { c.Refusals = log }, func(t *testing.T, w *world) {
		w.connect(mqtt.V5, "c", nil).sub("cmd/#", 1)
		w.dir.set(testOrg, "u", func(u *user) { u.spec.Rules = []auth.Rule{{Action: auth.Subscribe, Filter: filter("news/#")}} })
		synctest.Wait()
		if all := log.List(string(testOrg)); len(all) != 1 || all[0].Topic != "cmd/#" || all[0].Action != auth.Subscribe.String() {
			t.Errorf("the log has %+v", all)
		}
	})
}
