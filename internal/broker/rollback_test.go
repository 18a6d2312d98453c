package broker

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/engine/partition"
)

// The store goes back to where it holds the publisher's identifier 7, and has sent the subscriber nothing.
func TestStaleIdentifiersSwallowNothing(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		w, restart := durable(t)
		w.resume(v, "subscriber", false, lasting).sub("a", 2)
		p := w.resume(v, "publisher", false, lasting)
		p.send(pub("b", "before", 2, 7))
		p.expectAck(mqtt.PUBREC, 7, 0)
		restart()
		acceptRollback(t, w)
		restart()

		s := w.resume(v, "subscriber", true, lasting)
		p = w.resume(v, "publisher", true, lasting)
		p.send(pub("a", "after", 2, 7))
		p.expectAck(mqtt.PUBREC, 7, 0)
		s.expectAck(mqtt.PUBREL, 1, 0)
		s.receive("a", "after")
		s.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: 1})
		s.sub("c", 0) // the PUBCOMP has been served, and has not ended the connection
		s.cut()

		// It has not settled the message either. The resend has no PUBREL before it, or the client would take it twice.
		s = w.resume(v, "subscriber", true, lasting)
		s.receive("a", "after")
		s.send(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: 1})
		s.expectAck(mqtt.PUBREL, 1, 0)
	})
}

func acceptRollback(t *testing.T, w *world) {
	t.Helper()
	require.OK(t, w.eng.(*partition.Local).Store.AcceptRollback(t.Context(), "20270104T093012Z"))
}

// An operator has left accept_rollback in the configuration.
func TestAcceptedRollbackCountsOnce(t *testing.T) {
	both(t, func(t *testing.T, v mqtt.Version) {
		w, restart := durable(t)
		acceptRollback(t, w)
		p := w.resume(v, "publisher", false, lasting)
		p.send(pub("a", "first", 2, 7))
		p.expectAck(mqtt.PUBREC, 7, 0)
		restart()
		acceptRollback(t, w)

		s := w.resume(v, "subscriber", false, lasting)
		s.sub("a", 1)
		p = w.resume(v, "publisher", true, lasting)
		p.send(pub("a", "first", 2, 7))
		p.send(pub("a", "second", 2, 8))
		s.receive("a", "second")
	})
}
