package localmqtt

import (
	"testing"
	"time"
)

func TestPacketIDsTellOfDroppedMessages(t *testing.T) {
	for name, c := range map[string]struct {
		ids     []uint16
		dropped int
	}{
		"in order":                    {[]uint16{7, 8, 9, 10, 11, 12, 13}, 0},
		"two full queues":             {[]uint16{1, 2, 3, 4, 5, 106, 108}, 101},
		"round the end":               {[]uint16{65531, 65532, 65533, 65534, 65535, 1, 2}, 0},
		"a loss at the end":           {[]uint16{65530, 65531, 65532, 65533, 65534, 2}, 2},
		"the lowest free id":          {[]uint16{1, 2, 3, 4, 5, 6, 1, 2, 7}, 0},
		"one counter for all clients": {[]uint16{3, 6, 7, 8, 9, 10, 11, 12, 20}, 0},
	} {
		var ids idSequence
		dropped := 0
		for _, id := range c.ids {
			dropped += ids.next(id, time.Now())
		}
		if dropped != c.dropped {
			t.Errorf("%s: %d dropped, want %d", name, dropped, c.dropped)
		}
	}
}
