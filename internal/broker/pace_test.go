package broker

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func TestOnlyClientsOnATimerArePaced(t *testing.T) {
	for name, c := range map[string]struct{ sent, paced []int }{ // in milliseconds
		"just connected":                  {sent: []int{0}},
		"every ten seconds":               {sent: []int{0, 10_000, 20_000}, paced: []int{10_000, 20_000}},
		"every second, with jitter":       {sent: []int{0, 1050, 1950}, paced: []int{1050, 1950}},
		"after each acknowledgement":      {sent: []int{0, 1, 2, 3}},
		"the same over a satellite":       {sent: []int{0, 650, 1300, 1950}},
		"a series every minute":           {sent: []int{0, 1, 60_000, 60_001, 120_000, 120_001}},
		"on a timer, then with a backlog": {sent: []int{0, 10_000, 10_100, 10_101, 20_000, 30_000}, paced: []int{10_000, 30_000}},
	} {
		var detector paceDetector
		var paced []int
		start := quota.Now()
		for _, at := range c.sent {
			if detector.next(start + quota.Moment(time.Duration(at)*time.Millisecond)) {
				paced = append(paced, at)
			}
		}
		if !slices.Equal(paced, c.paced) {
			t.Errorf("%s: paced at %v, want %v", name, paced, c.paced)
		}
	}
}
