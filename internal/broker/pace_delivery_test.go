package broker

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// oneAtATime asks for a persistent session with one message in flight.
func oneAtATime(p *mqtt.Connect) {
	alive(0)(p)
	expiring(3600)(p)
	p.Properties.ReceiveMaximum = mqtt.Some[uint16](1)
}

// report publishes a number after a pause, and returns when it was sent. It does not wait for the PUBACK.
func (c *client) report(number int) time.Time {
	time.Sleep(10 * time.Second)
	c.send(&mqtt.Publish{QoS: 1, PacketID: uint16(number), Topic: []byte("a"), Payload: fmt.Append(nil, number)})
	return time.Now()
}

// acknowledgedAfter expects the PUBACK of a report.
func (c *client) acknowledgedAfter(sent time.Time, want time.Duration, number int) {
	c.t.Helper()
	c.expectAck(mqtt.PUBACK, uint16(number), mqtt.Success)
	if got := time.Since(sent); got != want {
		c.t.Errorf("report %d is acknowledged after %v, want %v", number, got, want)
	}
}

func TestBackEndGetsPacedMessagesAtOnce(t *testing.T) {
	t.Parallel()
	durably(t, nil, func(t *testing.T, s *stable) {
		backEnd := s.connect(mqtt.V5, "back-end", oneAtATime)
		backEnd.sub("a", 1)
		device := s.connect(mqtt.V5, "device", alive(0))
		var held uint16
		// The first message may be from a device that wants to sleep, and the second reserves the back end's offsets.
		for i, delay := range []time.Duration{0, 0, engine.PacedDelay, engine.PacedDelay} {
			if held != 0 {
				backEnd.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: held})
			}
			sent := device.report(i + 1)
			held = expect[*mqtt.Publish](backEnd).PacketID
			backEnd.came(sent)
			device.acknowledgedAfter(sent, delay, i+1)
		}

		sent := device.report(5)
		synctest.Wait()
		backEnd.silent() // its window is full
		backEnd.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: held})
		lost := expect[*mqtt.Publish](backEnd)
		backEnd.came(sent)
		if lost.Dup {
			t.Error("a message that had to wait for the window is marked as a repeat")
		}

		s.crash(0)
		backEnd = s.connect(mqtt.V5, "back-end", oneAtATime)
		s.connect(mqtt.V5, "device", alive(0)).report(5)
		if again := backEnd.receive("a", "4"); again.PacketID != held { // its acknowledgement was not committed yet
			t.Errorf("message 4 comes again as %d, and was %d", again.PacketID, held)
		}
		backEnd.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: held})
		if again := backEnd.receive("a", "5"); again.PacketID == lost.PacketID {
			t.Errorf("identifier %d is used again, and the back end may still acknowledge it", lost.PacketID)
		}
	})
}

func TestClientThatWaitsIsAcknowledgedAtOnce(t *testing.T) {
	t.Parallel()
	durably(t, nil, func(t *testing.T, s *stable) {
		backEnd := s.connect(mqtt.V5, "back-end", oneAtATime)
		backEnd.sub("a", 1)
		backEnd.bye()
		device := s.connect(mqtt.V5, "device", alive(0))
		device.acknowledgedAfter(device.report(1), 0, 1)
		device.acknowledgedAfter(device.report(2), engine.PacedDelay, 2)
		began := time.Now()
		for range 50 {
			device.publish("a", "backlog")
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the backlog has waited for %v", waited)
		}
	})
}
