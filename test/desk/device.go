package desk

import (
	"fmt"
	"net/http"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// Send publishes events of sensor-1, and waits until each is acknowledged.
func (d *Desk) Send(payloads ...string) {
	d.T.Helper()
	device := d.Welcome.Device
	c, _ := d.Raw(Account{"d:" + d.Org + ":" + device.Type + ":" + device.ID, "use-token-auth", device.Token}, mqtt.V5, true, 0)
	defer c.Close()
	for _, p := range payloads {
		c.Write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("iot-2/evt/status/fmt/json"), Payload: []byte(p)})
		if ack := c.Acknowledgement(); ack == nil || ack.Code != mqtt.Success {
			d.T.Fatalf("%.50s: %+v", p, ack)
		}
	}
}

// Recorded waits for at least n readings of a channel, and returns their values.
func (d *Desk) Recorded(device, channel string, n int) (values []float64) {
	d.T.Helper()
	var l struct{ Items []struct{ Value float64 } }
	d.Await(fmt.Sprint(channel, " has readings: ", n), func() bool {
		return d.API.Do(http.MethodGet, "/orgs/"+d.Org+"/readings?device="+device+"&channel="+channel, nil, &l) == nil && len(l.Items) >= n
	})
	for _, x := range l.Items {
		values = append(values, x.Value)
	}
	return values
}

// SendMeters publishes the number of each of some meters as its reading, and returns those that were acknowledged.
func (d *Desk) SendMeters(from, to int) (acked []int) {
	d.T.Helper()
	c, _ := d.Raw(d.Someone("meters"), mqtt.V5, true, 0)
	defer c.Close()
	const window = 10
	for first := from; first < to; first += window {
		last := min(first+window, to)
		for i := first; i < last; i++ {
			c.Write(&mqtt.Publish{PacketID: uint16(i%window + 1), QoS: 1, Topic: fmt.Appendf(nil, "site/m%d/data", i), Payload: fmt.Append(nil, i)})
		}
		for i := first; i < last; i++ {
			ack, isAck := c.Next().(*mqtt.Ack)
			if !isAck {
				return acked
			}
			if ack.Code < 0x80 {
				acked = append(acked, i)
			}
		}
	}
	return acked
}

// HasMeters waits until the meters are devices, and checks that each has its one reading.
func (d *Desk) HasMeters(meters []int) {
	d.T.Helper()
	for n := len(meters) - 1; n >= 0; n -= 1 + len(meters)/100 {
		id := fmt.Sprint("m", meters[n])
		if got := d.Recorded("meter:"+id, "value", 1); len(got) != 1 || int(got[0]) != meters[n] {
			d.T.Fatalf("%s has the readings %v", id, got)
		}
		d.API.Call(http.MethodGet, "/orgs/plain1/devices/meter/"+id, nil, nil)
	}
}

// AwaitingCommands connects sensor-1 with a clean session.
func (d *Desk) AwaitingCommands() *Wire {
	device := d.Welcome.Device
	c, _ := d.Raw(Account{"d:" + d.Org + ":" + device.Type + ":" + device.ID, "use-token-auth", device.Token}, mqtt.V5, true, 0)
	d.T.Cleanup(c.Close)
	c.Write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "iot-2/cmd/+/fmt/+", QoS: 1}}})
	return c
}

// NextCommand returns the next message, which must be the command with this name.
func (d *Desk) NextCommand(c *Wire, name string) *mqtt.Publish {
	d.T.Helper()
	for p := c.Next(); p != nil; p = c.Next() {
		if m, ok := p.(*mqtt.Publish); ok {
			if string(m.Topic) != "iot-2/cmd/"+name+"/fmt/json" {
				d.T.Fatalf("got %s, want the command %s", m.Topic, name)
			}
			return m
		}
	}
	d.T.Fatalf("the command %s does not come", name)
	return nil
}
