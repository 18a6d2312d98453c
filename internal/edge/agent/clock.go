package agent

import (
	"crypto/rand"
	"time"
)

// minStep is the smallest change of the wall clock that counts as setting it.
const minStep = time.Second

// A Clock reads the computer's clocks.
type Clock func() Instant

// An Instant holds the values of the computer's clocks at one moment.
type Instant struct {
	Wall   time.Time     // the time of day, which may be wrong, and may be set
	Uptime time.Duration // monotonic
	Boot   string        // changes whenever Uptime starts again
	Synced bool          // the operating system vouches for Wall, as it does with NTP
}

// origin returns when the computer started, by its wall clock. That changes only when the clock is set.
func (i Instant) origin() time.Time { return i.Wall.Add(-i.Uptime).UTC() }

func (c Clock) now() time.Time { return c().Wall }

// stepBetween returns by how much the wall clock was set between two origins, or 0 if it was not.
func stepBetween(from, to time.Time) time.Duration {
	step := to.Sub(from)
	if step.Abs() < minStep {
		return 0
	}
	return step.Round(time.Millisecond)
}

// processClock is the Clock for a system that reports nothing about its boot. Its uptime may stand still
// while the computer sleeps, so it treats the wall clock as synchronised, and only an impossible time is corrected.
func processClock() Clock {
	boot, started := rand.Text(), time.Now()
	return func() Instant {
		now := time.Now()
		return Instant{Wall: now.Round(0), Uptime: now.Sub(started), Boot: boot, Synced: true}
	}
}
