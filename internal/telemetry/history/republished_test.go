package history

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
	"github.com/keepmq/keepmq/internal/storage/engine"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

func TestRepublishedReadingsKeepTheirTime(t *testing.T) {
	t.Parallel()
	const arrived = 1_800_000_000_000
	untimed := tsdb.Reading{Time: arrived, Arrival: true, Arrived: arrived}
	timed := tsdb.Reading{Time: arrived - 7, Arrived: arrived}
	for delay, want := range map[time.Duration]tsdb.Reading{
		time.Minute - 2:      {Time: arrived - 60_000, Nanos: 2, Arrived: arrived},
		5 * time.Millisecond: {Time: arrived - 5, Arrival: true, Arrived: arrived},
		-time.Minute:         untimed,
	} {
		first := time.UnixMilli(arrived).Add(-delay).Format(time.RFC3339Nano)
		properties := mqtt.Properties{UserProperties: []mqtt.UserProperty{{Key: mqtt.ReceivedProperty, Value: first}}}
		readings := []tsdb.Reading{untimed, timed}
		backdate(readings, &engine.Message{Received: arrived, Properties: properties.Carried()})
		if readings[0] != want || readings[1] != timed {
			t.Errorf("after %v: got %+v, want %+v", delay, readings, want)
		}
	}
}
