package opcua

import (
	"strings"
	"testing"
	"time"
)

func TestClock(t *testing.T) {
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	const hour = 3600 * ticksPerSecond
	var c clock
	setTo := func(offset ticks) {
		c.observe(toTicks(now)+offset, now.Add(-5*time.Millisecond), now.Add(5*time.Millisecond))
	}
	// converts checks a change that happened half a second ago, by a clock with an offset.
	converts := func(offset ticks) {
		t.Helper()
		want := now.Add(-500 * time.Millisecond)
		if got, ok := c.convert(toTicks(want)+offset, now); !ok || !got.Equal(want) {
			t.Errorf("offset %d gives %v, %v", offset, got, ok)
		}
	}

	setTo(ticksPerSecond / 50)
	converts(0) // clocks that agree leave timestamps as they are
	if _, ok := c.convert(toTicks(now)+hour, now); ok || c.warning() != "" {
		t.Errorf("a time in the future is accepted, or there is the warning %q", c.warning())
	}

	previous := ticks(0)
	for _, step := range []struct {
		offset  ticks
		warning string
	}{
		{hour, "is 1h0m0s ahead of"},
		{hour - 5*ticksPerSecond, "is 59m55s ahead of"},
		{hour - toTicks(now), "is 155228 days behind"}, // the clock starts in 1601
		{0, ""},
	} {
		setTo(step.offset)
		converts(step.offset)
		converts(previous) // it waited in the queue
		if got := c.warning(); !strings.Contains(got, step.warning) || step.warning == "" && got != "" {
			t.Errorf("the warning is %q, want %q", got, step.warning)
		}
		previous = step.offset
	}

	c.observe(0, now, now) // an answer without a time
	converts(0)
}
