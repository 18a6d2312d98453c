package history

import (
	"time"

	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// liveDelay is how long a message may take through routes and still count as having just arrived.
const liveDelay = time.Second

// backdate sets the readings that have no time of their own to the time at which their message was first received.
// If the message has waited in a route, they then behave like a device's late readings. Arrived is not changed.
func backdate(readings []tsdb.Reading, m *engine.Message) {
	delay := m.Delay()
	if delay == 0 {
		return
	}
	first := m.FirstReceived()
	for i := range readings {
		r := &readings[i]
		if !r.Arrival {
			continue
		}
		r.Time = first.UnixMilli()
		if delay > liveDelay {
			r.Arrival = false
			r.Nanos = int32(first.Nanosecond() % int(time.Millisecond))
		}
	}
}
