package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func TestInspectedRatesAreRecent(t *testing.T) {
	limitedBubble(t, quota.Limits{}, func(t *testing.T, w *world, _ *quota.Log) {
		c := w.connect(mqtt.V5, "c", func(p *mqtt.Connect) { p.KeepAlive = 0 })
		for _, messages := range []int{9, 2, 1} {
			for range w.b.Traffic() {
			}
			for range messages {
				c.send(pub("a", "x", 0, 0))
			}
			time.Sleep(time.Minute)
		}
		clients, _ := w.b.ListClients(t.Context(), testOrg)
		q := Inquiry{Org: testOrg, Sessions: []engine.SessionID{clients[0].Session}}
		states, _ := w.b.InspectClients(t.Context(), q)
		if s := states[0]; s.From.Total.Messages != 12 || s.From.Recent.Messages != 3 || s.Period != 2*time.Minute {
			t.Errorf("got %+v", s)
		}
		q.Org = "other1"
		if states, _ := w.b.InspectClients(t.Context(), q); len(states) > 0 {
			t.Errorf("another organisation gets %+v", states)
		}
	})
}

func TestInspectSlowClient(t *testing.T) {
	limitedBubble(t, quota.Limits{}, func(t *testing.T, w *world, _ *quota.Log) {
		w.connect(mqtt.V5, "slow", func(p *mqtt.Connect) { p.Properties.ReceiveMaximum = mqtt.Some[uint16](1) }).sub("a", 1)
		clients, _ := w.b.ListClients(t.Context(), testOrg)
		sender := w.connect(mqtt.V5, "sender", func(*mqtt.Connect) {})
		for id := range uint16(3) {
			sender.send(pub("a", "x", 1, id+1))
		}
		synctest.Wait()
		states, _ := w.b.InspectClients(t.Context(), Inquiry{Org: testOrg, Sessions: []engine.SessionID{clients[0].Session}})
		if s := states[0]; s.InFlight != 1 || s.Waiting != 2 || s.To.Total.Messages != 1 {
			t.Errorf("got %+v", s)
		}
	})
}
