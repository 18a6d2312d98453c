package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

func TestShedLosesNothing(t *testing.T) {
	sharing(t, func(t *testing.T, leader, other *world) {
		watcher := leader.connect(mqtt.V5, "watcher", nil)
		watcher.sub("will", 0)
		other.connect(mqtt.V5, "clean subscriber", nil).sub("a", 1)
		other.resume(mqtt.V5, "without a queue", false, lasting).sub("a", 0)
		other.connect(mqtt.V5, "brief", func(p *mqtt.Connect) { p.Properties.SessionExpiry = mqtt.Some[uint32](2) })
		sensor := other.connect(mqtt.V5, "sensor", willOf("sensor"))
		queued := other.resume(mqtt.V5, "queued", false, lasting)
		queued.sub("a", 1)
		began := time.Now()
		time.Sleep(time.Second)
		other.connect(mqtt.V5, "newcomer", nil)

		if n := other.b.Shed(t.Context(), 10, began, time.Second); n != 2 || time.Since(began) != 3*time.Second {
			t.Fatalf("%d were disconnected after %v", n, time.Since(began))
		}
		if a, b := sensor.closed(), queued.closed(); a != mqtt.UseAnotherServer || b != a {
			t.Errorf("ended with %v and %v", a, b)
		}
		watcher.send(pub("a", "meanwhile", 1, 1))
		watcher.expectAck(mqtt.PUBACK, 1, 0)
		leader.connect(mqtt.V5, "sensor", willOf("sensor"))
		leader.resume(mqtt.V5, "queued", true, lasting).receive("a", "meanwhile")
		time.Sleep(testGrace)
		watcher.silent()
	})
}

func TestShedKeepsWillsWithoutAGracePeriod(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		w, _ := durable(t)
		w.connect(v, "sensor", willOf("sensor"))
		if w.b.Shed(t.Context(), 1, time.Now(), 0) != 0 {
			t.Error("it was disconnected")
		}
	})
}

// Messages that are in flight in either direction arrive once. A change of node lost some in VerneMQ 1577 and NATS.jl 14.
func TestShedWithMessagesInFlight(t *testing.T) {
	sharing(t, func(t *testing.T, leader, other *world) {
		c := other.resume(mqtt.V5, "c", false, lasting)
		c.sub("down", 1)
		peer := leader.connect(mqtt.V5, "peer", nil)
		peer.sub("up", 0)
		peer.send(pub("down", "command", 1, 1))
		peer.expectAck(mqtt.PUBACK, 1, 0)
		first := c.receive("down", "command").PacketID
		event := pub("up", "event", 2, 7)
		c.send(event)
		peer.receive("up", "event")
		synctest.Wait()

		other.b.Shed(t.Context(), 1, time.Now(), 0)
		c.closed()
		c = leader.resume(mqtt.V5, "c", true, lasting)
		if again := c.receive("down", "command"); !again.Dup || again.PacketID != first {
			t.Errorf("sent as %d, and then as %+v", first, again)
		}
		event.Dup = true
		c.send(event)
		c.expectAck(mqtt.PUBREC, 7, 0)
		peer.silent()
	})
}

// A client that never returns must not seem to be online for ever, as those of a lost node did in EMQX 1668.
func TestShedClientThatStaysAwayHasItsWillPublished(t *testing.T) {
	sharing(t, func(t *testing.T, leader, other *world) {
		watcher := leader.connect(mqtt.V5, "watcher", nil)
		watcher.sub("will", 0)
		sensor := other.connect(mqtt.V5, "sensor", willOf("sensor"))
		synctest.Wait()
		other.b.Shed(t.Context(), 1, time.Now(), 0)
		sensor.closed()
		watcher.silent()
		time.Sleep(testGrace)
		watcher.receive("will", "sensor")
	})
}
