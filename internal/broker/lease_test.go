package broker

import (
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// Nothing passes once the lease has lapsed, even before Release, and nothing queued is lost.
func TestLapsedLease(t *testing.T) {
	var lapsed atomic.Bool
	w := start(t, func(c *Config) {
		c.Lease = func() error {
			if lapsed.Load() {
				return errs.E(errs.Unavailable, "no lease")
			}
			return nil
		}
	})
	receiver, sender := w.resume(mqtt.V5, "c", false, lasting), w.connect(mqtt.V5, "p", nil)
	receiver.sub("a", 1)
	lapsed.Store(true)
	sender.send(&mqtt.Publish{Topic: []byte("a"), Payload: []byte("refused"), QoS: 1, PacketID: 1})
	refused := sender.closed()
	name, _ := topic.ParseName("a")
	w.b.cfg.Engine.Publish(t.Context(), &engine.Message{Org: testOrg, Topic: name, Payload: []byte("queued"), QoS: 1}, func(error) {})
	if withheld := receiver.closed(); refused != mqtt.ServerBusy || withheld != mqtt.ServerBusy {
		t.Errorf("sender: %v; receiver: %v", refused, withheld)
	}
	lapsed.Store(false)
	w.resume(mqtt.V5, "c", true, lasting).receive("a", "queued")
}
