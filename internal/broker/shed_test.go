package broker

import (
	"testing"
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
