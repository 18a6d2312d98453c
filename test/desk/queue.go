package desk

import (
	"fmt"
	"net/http"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// LeaveIdle leaves a session behind that collects every message.
func (d *Desk) LeaveIdle() {
	c, _ := d.Raw(d.Someone("idle"), mqtt.V5, false, mqtt.SessionNeverExpires)
	defer c.Close()
	c.Write(&mqtt.Subscribe{PacketID: 1, Subscriptions: []mqtt.Subscription{{Filter: "#", QoS: 1}}})
	c.Next()
	c.Write(&mqtt.Disconnect{})
	c.Next()
	d.Await("the client leaves", func() bool { return !d.Queue().Connected })
}

// A QueueState is what the API says about a session's queue.
type QueueState struct {
	ID, Policy        string
	Connected         bool
	Messages, Dropped int
}

// Queue returns the first queue of plain1, or the zero value.
func (d *Desk) Queue() QueueState {
	var l struct{ Items []QueueState }
	d.API.Call(http.MethodGet, "/orgs/plain1/queues", nil, &l)
	return append(l.Items, QueueState{})[0]
}

// Publish sends n messages, and returns how many were acknowledged.
func (d *Desk) Publish(n int) (acked int) {
	c, _ := d.Raw(d.Someone("publisher"), mqtt.V5, true, 0)
	defer c.Close()
	for i := range n {
		c.Write(&mqtt.Publish{PacketID: 8, QoS: 1, Topic: []byte("t"), Payload: fmt.Append(nil, i)})
		if p := c.Acknowledgement(); p != nil && p.Code == mqtt.Success {
			acked++
		}
	}
	return acked
}
