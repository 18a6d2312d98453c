package agent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt"
)

func TestRefusedDeviceIsCountedAndNotRecordedAsTheGateway(t *testing.T) {
	b, d := newBroker(t), newMemDisk()
	b.set(func() {
		b.refuse = func(payload string) mqtt.ReasonCode {
			if strings.Contains(payload, "energy") && !strings.Contains(payload, "source") { // as the meter's, not as the gateway's
				return mqtt.NotAuthorized
			}
			return mqtt.Success
		}
	})
	meter := func(hour int) reading {
		at := noon.Add(time.Duration(hour) * time.Hour).Format(time.RFC3339Nano)
		return reading{source: spoolSource("meter:m-1", "hall"), payload: fmt.Appendf(nil, `{"energy":%d,"source":"hall","time":%q}`, hour, at)}
	}
	s, p := openTestSpool(t, d, 1<<20)
	gaps := openGaps(d)
	s.gap = gaps.add
	put(t, s, append([]reading{meter(0), meter(1), meter(2)}, batchOf(1, 1)...))
	stop := b.start(s, p)
	b.waitFor(1)

	// The first reading after the device is attached again gets through.
	b.set(func() { b.refuse = nil })
	put(t, s, []reading{meter(3)})
	b.waitFor(3)
	stop()

	_, topics := b.seen()
	want := []string{"iot-2/evt/cpu/fmt/json", "iot-2/evt/dropped/fmt/json", "iot-2/type/meter/id/m-1/evt/hall/fmt/json"}
	if !slices.Equal(topics, want) {
		t.Errorf("published on %v", topics)
	}
	all := gaps.list()
	if len(all) != 1 || all[0].Reason != lossRefused || all[0].Readings != 3 || !all[0].From.Equal(noon) || !all[0].To.Equal(noon.Add(2*time.Hour)) {
		t.Errorf("the gaps are %+v", all)
	}
}
