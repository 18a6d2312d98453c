package client

import (
	"bytes"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
)

func TestTruncatedMessageIsFollowedByTheOthers(t *testing.T) {
	const limit = 200
	sizes := []int{0, 150, 190, 191, 70_000, 3}
	cfg := serve(t, func(p *peer) {
		p.accept(&mqtt.Connack{})
		expect[*mqtt.Pingreq](p)
		for i, size := range sizes {
			p.write(&mqtt.Publish{QoS: 1, PacketID: uint16(i + 1), Topic: []byte("t"), Payload: bytes.Repeat([]byte("x"), size)})
		}
		p.write(&mqtt.Pingresp{})
		p.read()
	})
	cfg.Version, cfg.MaxPacketSize, cfg.Truncate, cfg.Relay = mqtt.V311, limit, true, true
	c := dial(t, cfg)
	if err := c.Ping(testContext(t)); err != nil || len(c.inbox) != len(sizes) {
		t.Fatalf("%d messages precede the answer to a ping: %v", len(c.inbox), err)
	}
	for i, size := range sizes {
		m, err := c.Receive(testContext(t))
		if err != nil || int(m.PacketID()) != i+1 || len(m.Payload) != min(size, 190) {
			t.Errorf("%d bytes arrive as %d, with the id %d: %v", size, len(m.Payload), m.PacketID(), err)
		}
	}
}
