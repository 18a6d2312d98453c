package sources

import (
	"time"

	"golang.org/x/sys/unix"
)

// unsyncedError is the maximum error, in microseconds, that the kernel reports for an unsynchronised clock.
const unsyncedError = 16_000_000

// ClockSynced reports whether NTP or a similar service synchronises this machine's wall clock.
func ClockSynced() bool {
	var state unix.Timex
	_, err := unix.Adjtimex(&state)
	return err == nil && state.Maxerror < unsyncedError
}

// Uptime returns the time since this machine's boot, suspends included, or 0 if the kernel does not report it.
func Uptime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
