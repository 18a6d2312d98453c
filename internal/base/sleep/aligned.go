package sleep

import "time"

// origin differs between processes, so that nodes do not act at the same moment.
var origin = time.Now()

// Aligned returns the time until the next multiple of period on a clock that the whole process shares.
// It is above zero, and at most period. Frequent tasks that wait for it share one wake-up of the
// process, which costs more than most of them do.
func Aligned(period time.Duration) time.Duration {
	elapsed := time.Since(origin) % period
	if elapsed < 0 { // a simulated clock may be earlier
		elapsed += period
	}
	return period - elapsed
}
