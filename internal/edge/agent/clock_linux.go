package agent

import (
	"os"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/edge/sources"
)

// systemClock returns the kernel's clocks. Their uptime goes on across a restart of the agent, and during a suspend.
func systemClock() Clock {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || sources.Uptime() == 0 {
		return processClock()
	}
	boot := strings.TrimSpace(string(id))
	return func() Instant {
		// The state comes first: if NTP sets the clock in between, the old time must not count as synchronised.
		i := Instant{Boot: boot, Synced: sources.ClockSynced()}
		for range 10 { // a pause between the two readings would look like a step
			i.Uptime = sources.Uptime()
			i.Wall = time.Now().Round(0)
			if sources.Uptime()-i.Uptime < time.Millisecond {
				break
			}
		}
		return i
	}
}
