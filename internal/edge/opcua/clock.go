package opcua

import (
	"fmt"
	"math"
	"time"
)

// ticks is OPC UA's DateTime: units of 100 ns since 1601, with 0 for none. It also serves
// for differences, which can exceed the 292 years of a time.Duration.
type ticks int64

const (
	ticksPerSecond = ticks(10_000_000)
	unixEpoch      = 11_644_473_600 * ticksPerSecond
	lastTick       = unixEpoch + 253_402_300_799*ticksPerSecond // the end of 9999
)

func toTicks(t time.Time) ticks {
	return unixEpoch + ticks(t.Unix())*ticksPerSecond + ticks(t.Nanosecond()/100)
}

func (t ticks) valid() bool { return t > 0 && t < lastTick }

func (t ticks) time() time.Time {
	t -= unixEpoch
	return time.Unix(int64(t/ticksPerSecond), int64(t%ticksPerSecond)*100)
}

// milliseconds reads a Duration, and limits it to a day.
func (r *reader) milliseconds() time.Duration {
	ms := math.Float64frombits(r.unsigned(8))
	if math.IsNaN(ms) || ms < 0 {
		return 0
	}
	return time.Duration(min(ms, 24*60*60*1000) * float64(time.Millisecond))
}

const (
	clockTolerance = ticksPerSecond / 10 // a smaller error of the offset is not corrected
	clockJump      = 2 * ticksPerSecond  // a larger change of the offset means that a clock was set
	clockWarning   = 30 * ticksPerSecond // a larger offset is a problem
	// timeSlack is how far a timestamp may lie outside the period in which it can be true.
	timeSlack = time.Second
)

// A clock converts the server's times to the agent's. It measures the offset between the
// two with every request, by Cristian's algorithm.
type clock struct {
	measured bool
	offset   ticks // the server's time minus the agent's
	// After a jump, the server's queues still hold times from before it.
	oldOffset ticks
	jumped    time.Time
}

// observe takes the time in an answer, which the server wrote between sent and arrived.
func (c *clock) observe(server ticks, sent, arrived time.Time) {
	if !server.valid() {
		return
	}
	least, most := server-toTicks(arrived), server-toTicks(sent)
	first := !c.measured
	c.measured = true
	if c.offset >= least-clockTolerance && c.offset <= most+clockTolerance {
		return
	}
	offset := least + (most-least)/2
	if !first && max(offset-c.offset, c.offset-offset) > clockJump {
		c.oldOffset, c.jumped = c.offset, arrived
	}
	c.offset = offset
}

// convert returns the agent's time for a timestamp that was known at arrived. It reports
// false if there is no timestamp, or if it lies in the future.
func (c *clock) convert(stamp ticks, arrived time.Time) (time.Time, bool) {
	if !stamp.valid() {
		return time.Time{}, false
	}
	limit := arrived.Add(timeSlack)
	t := (stamp - c.offset).time()
	if arrived.Sub(c.jumped) < time.Minute {
		// The wrong offset gives a time that is either in the future or too early.
		old := (stamp - c.oldOffset).time()
		if !old.After(limit) && (t.After(limit) || old.After(t)) {
			t = old
		}
	}
	return t, !t.After(limit)
}

// warning says how far off the server's clock is, if that is worth a person's attention.
func (c *clock) warning() string {
	size, direction := c.offset, "ahead of"
	if size < 0 {
		size, direction = -size, "behind"
	}
	if size < clockWarning {
		return ""
	}
	seconds := int64((size + ticksPerSecond/2) / ticksPerSecond)
	amount := fmt.Sprint(seconds/86400, " days")
	if seconds < 2*86400 {
		amount = (time.Duration(seconds) * time.Second).String()
	}
	return fmt.Sprintf("the server's clock is %s %s the agent's; its timestamps are corrected by that; set the clock that is wrong", amount, direction)
}
