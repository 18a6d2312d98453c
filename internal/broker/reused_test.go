package broker

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

const reusedTopic = "iot-2/type/t/id/d/evt/e/fmt/json"

func (w *world) connectAfterReuse(reused time.Time) *client {
	w.dir.add(testOrg, "part", func(s *auth.Spec) { s.Reused = map[string]int64{"t:d": reused.UnixMilli()} })
	return w.connect(mqtt.V5, "c", func(p *mqtt.Connect) {
		as(p, testOrg, "part")
		lasting(p)
	})
}

// The engine in memory records no times, like that of an earlier release.
func TestStoredMessagesWithoutATimePredateAReuse(t *testing.T) {
	t.Parallel()
	w := start(t, nil)
	p := w.connect(mqtt.V5, "p", nil)
	p.send(retain(reusedTopic, "retained", 0, 0))
	p.ping()
	c := w.connectAfterReuse(time.Now())
	c.sub("#", 1)
	p.publish(reusedTopic, "queued")
	require.Eventually(t, timeout, "both are counted", func() bool { return w.b.Snapshot().DroppedDenied == 2 })
	p.send(pub(reusedTopic, "live", 0, 0))
	c.receive(reusedTopic, "live")
	const another = "iot-2/type/t/id/e/evt/e/fmt/json"
	p.publish(another, "queued")
	c.receive(another, "queued")
}

func TestWithheldFromASharedSubscriptionIsCounted(t *testing.T) {
	t.Parallel()
	w, _ := durable(t)
	c := w.connectAfterReuse(time.Now().Add(time.Hour))
	c.sub("$share/g/#", 1)
	w.connect(mqtt.V5, "p", nil).publish(reusedTopic, "old")
	require.Eventually(t, timeout, "it is counted", func() bool { return w.b.Snapshot().DroppedDenied == 1 })
	c.ping()
}

func TestQueuedMessagesKeepTheirTimeAcrossBrokers(t *testing.T) {
	sharing(t, func(t *testing.T, leader, other *world) {
		c := other.connectAfterReuse(time.Now().Add(time.Second))
		c.sub("#", 1)
		p := leader.connect(mqtt.V5, "p", nil)
		p.publish(reusedTopic, "old")
		time.Sleep(2 * time.Second)
		p.publish(reusedTopic, "new")
		c.receive(reusedTopic, "new")
	})
}
