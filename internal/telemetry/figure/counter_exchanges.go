package figure

import (
	"math"
	"slices"
)

// applyExchanges shifts the samples after each exchange, so that the new meter continues the count of the old one.
// The result is judged like any readings, so a statement that does not fit them shows as a jump.
func (c *counter) applyExchanges(exchanges []Exchange) {
	for _, x := range exchanges {
		first := c.firstAfter(x)
		if first == 0 || first == len(c.samples) {
			continue
		}
		first += c.addStated(x, first)
		shift := x.OldReading - x.NewReading
		for i := first; i < len(c.samples); i++ {
			c.samples[i].value = Tidy(c.samples[i].value + shift)
		}
		at := c.samples[first].at
		c.shifts = append(c.shifts, sample{at, shift})
		c.findings = append(c.findings, finding{kind: statedExchange, from: c.samples[first-1].at, to: at, at: at})
	}
}

// addStated adds an exchange's two readings as samples, if they fit between two samples that are days apart. This keeps each
// meter's amount on its own side of the date. It returns how many samples it put before the new meter's first sample.
func (c *counter) addStated(x Exchange, first int) int {
	at, before, after := x.Time.UnixMilli(), c.samples[first-1], c.samples[first]
	isBetween := before.at < at-1 && at < after.at && after.at-before.at > 2*oneDay.Milliseconds()
	if !isBetween || x.OldReading < c.shown(before) || x.NewReading > c.shown(after) {
		return 0
	}
	zero := before.value - c.shown(before)
	c.samples = slices.Insert(c.samples, first, sample{at - 1, Tidy(zero + x.OldReading)}, sample{at, Tidy(zero + x.NewReading)})
	return 1
}

// firstAfter returns the first sample of the new meter. People rarely know the exact minute, so it picks the sample
// within a day whose change best fits the stated readings. If none fits, the stated time decides.
func (c *counter) firstAfter(x Exchange) int {
	first, _ := slices.BinarySearchFunc(c.samples, x.Time.UnixMilli(), compareTime)
	from, _ := slices.BinarySearchFunc(c.samples, x.Time.Add(-oneDay).UnixMilli(), compareTime)
	until := x.Time.Add(oneDay).UnixMilli()
	best := math.Abs(x.NewReading-x.OldReading) / 2
	for i := max(from, 1); i < len(c.samples) && c.samples[i-1].at < until; i++ {
		misfit := math.Abs(c.shown(c.samples[i-1])-x.OldReading) + math.Abs(c.shown(c.samples[i])-x.NewReading)
		if misfit < best {
			first, best = i, misfit
		}
	}
	return first
}

// shown returns the value that the meter itself showed for a sample.
func (c *counter) shown(s sample) float64 {
	var zero float64
	for _, shift := range c.shifts {
		if shift.at <= s.at {
			zero = Tidy(zero + shift.value)
		}
	}
	return s.value - zero
}
