package broker

import (
	"strconv"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// A client that cannot state a Receive Maximum gets 20 messages with QoS 2 at a time. Nobody else is held back.
func TestOldClientsWindowForQoS2(t *testing.T) {
	const sent = 50
	for _, tt := range []struct {
		version    mqtt.Version
		qos        byte
		persistent bool
		want       int
	}{
		{mqtt.V311, 2, true, oldQoS2Window}, {mqtt.V311, 2, false, oldQoS2Window}, {mqtt.V311, 1, true, sent},
		{mqtt.V311, 1, false, sent}, {mqtt.V5, 2, false, sent},
	} {
		w := start(t, nil)
		sub := w.connect(tt.version, "sub", func(p *mqtt.Connect) { p.CleanStart = !tt.persistent })
		sub.sub("t", 2)
		publisher := w.connect(mqtt.V5, "pub", nil)
		for i := range sent {
			publisher.send(pub("t", strconv.Itoa(i), tt.qos, uint16(i+1)))
			expect[*mqtt.Ack](publisher)
		}
		first := sub.receive("t", "0")
		for i := 1; i < tt.want; i++ {
			sub.receive("t", strconv.Itoa(i))
		}
		sub.ping()
		if tt.want == sent {
			continue
		}
		sub.send(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: first.PacketID})
		sub.expectAck(mqtt.PUBREL, first.PacketID, mqtt.Success)
		sub.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: first.PacketID})
		sub.receive("t", strconv.Itoa(tt.want))
		sub.ping()
	}
}
