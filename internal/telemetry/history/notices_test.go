package history

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// A camera sends a picture every minute for 60 hours. Now and then, an alert cannot be stored.
func TestLastingProblemIsToldDaily(t *testing.T) {
	const minutes = 60 * 60
	for _, lost := range []int{0, 1} {
		var n notices
		var counts []int // of each alert
		var raised time.Time
		now, calls := time.Unix(1_800_000_000, 0), 0
		raise := func(a alert.Alert) error {
			calls++
			if calls%3 == 1 {
				return errors.New("the database is away")
			}
			if now.Sub(raised) >= alert.Window {
				raised, counts = now, append(counts, 0)
			}
			_, _ = fmt.Sscanf(a.Summary, "%d left out", &counts[len(counts)-1]) // without a count it stays 0
			return nil
		}
		var again time.Time
		for range minutes {
			now = now.Add(time.Minute)
			n.add(problem{"camera", "json", reading.Problem{Text: "Not understood.", Lost: lost}}, now)
			again = n.send(raise, now, false)
		}
		for i := 0; i < 10 && !again.IsZero(); i++ {
			now = again
			again = n.send(raise, now, false)
		}
		sum := 0
		for _, count := range counts {
			sum += count
		}
		if len(counts) != 3+lost || sum != minutes*lost || len(n.open) > 0 {
			t.Errorf("the alerts count %v of %d; %d notices stay open", counts, minutes*lost, len(n.open))
		}
	}
}
