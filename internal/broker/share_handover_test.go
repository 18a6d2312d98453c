package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
)

// worker connects with a clean session as a user whose groups span the organisation, and joins one.
func (w *world) worker(name string, qos byte, window uint16) *client {
	w.t.Helper()
	w.dir.set(testOrg, name, func(u *user) { u.spec.OrgGroups = true })
	c := w.connect(mqtt.V5, name, func(p *mqtt.Connect) {
		as(p, testOrg, name)
		p.Properties.ReceiveMaximum = mqtt.Some(window)
	})
	c.sub("$share/g/jobs", qos)
	return c
}

// The other member gets what a clean session had in flight or waiting, except for a message with QoS 2 that was sent.
func TestSharedMessagesOutliveCleanSession(t *testing.T) {
	for qos, first := range map[byte]int{1: 1, 2: 2} {
		w, _ := durable(t)
		dying := w.worker("u", qos, 1)
		p := w.connect(mqtt.V5, "p", nil)
		for i := range 5 {
			id := uint16(i + 1)
			p.send(pub("jobs", fmt.Sprint(i), 2, id))
			p.expectAck(mqtt.PUBREC, id, 0)
		}
		done := dying.receive("jobs", "0")
		if qos == 1 {
			dying.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: done.PacketID})
		} else {
			dying.send(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: done.PacketID})
			dying.expectAck(mqtt.PUBREL, done.PacketID, 0)
			dying.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: done.PacketID})
		}
		dying.receive("jobs", "1")
		heir := w.worker("v", qos, 10)
		dying.cut()
		for i := first; i < 5; i++ {
			heir.receive("jobs", fmt.Sprint(i))
		}
		heir.ping()
	}
}

// A member that has stopped reading gets no more messages with QoS 0 while another reads.
func TestStalledMemberGetsNoQoS0(t *testing.T) {
	w, _ := durable(t)
	w.worker("u", 0, 10).small()
	p := w.connect(mqtt.V5, "p", nil)
	large := strings.Repeat("x", 100_000)
	require.Eventually(t, timeout, "the engine knows that the member is stalled", func() bool {
		p.publish("jobs", large)
		for _, c := range w.b.allConns() {
			c.turn.Lock()
			stalled := c.subs.recipient != nil && c.subs.recipient.Stalled
			c.turn.Unlock()
			if stalled {
				return true
			}
		}
		return false
	})
	healthy := w.worker("v", 0, 10)
	for i := range 20 {
		p.publish("jobs", fmt.Sprint(i))
		healthy.receive("jobs", fmt.Sprint(i))
	}
}
