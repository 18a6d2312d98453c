package agent

import (
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// unsyncedError is the maximum error, in microseconds, that the kernel reports for a clock which nothing keeps in time.
const unsyncedError = 16_000_000

// systemClock returns the kernel's clocks. Their uptime goes on across a restart of the agent, and during a suspend.
func systemClock() Clock {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || uptime() == 0 {
		return processClock()
	}
	boot := strings.TrimSpace(string(id))
	return func() Instant {
		// The state comes first: if NTP sets the clock in between, the old time must not count as synchronised.
		var state unix.Timex
		_, err := unix.Adjtimex(&state)
		i := Instant{Boot: boot, Synced: err == nil && state.Maxerror < unsyncedError}
		for range 10 { // a pause between the two readings would look like a step
			i.Uptime = uptime()
			i.Wall = time.Now().Round(0)
			if uptime()-i.Uptime < time.Millisecond {
				break
			}
		}
		return i
	}
}

func uptime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
