package dashboard

import (
	"context"
	"math"
	"time"
)

// A Comparison is the consumption of the period before another.
type Comparison struct {
	Words   string // that name the period
	Total   float64
	Amounts []float64 // by the steps of the later period; NaN where it has no such step, or nothing is known

	// Change is by which share the later period is higher; NaN if that cannot be said. A period that is not
	// over is compared by its finished steps.
	Change  float64
	Ongoing bool
}

// shiftOf returns a function that moves a time by n times a period: by months, days or hours, whichever it is made of.
func shiftOf(from, to time.Time) func(t time.Time, n int) time.Time {
	if !isWhole(Day, from, to) {
		return func(t time.Time, n int) time.Time { return t.Add(time.Duration(n) * to.Sub(from)) }
	}
	months, days := 0, int(to.Sub(from).Round(oneDay)/oneDay)
	if isWhole(Month, from, to) {
		months, days = 12*(to.Year()-from.Year())+int(to.Month()-from.Month()), 0
	}
	return func(t time.Time, n int) time.Time {
		if startOf(Day, t, 0).Equal(t) { // the other day may have no midnight
			return startOf(Day, t.Add(oneDay/2).AddDate(0, n*months, n*days), 0)
		}
		return t.AddDate(0, n*months, n*days)
	}
}

func (l *loader) fillComparison(ctx context.Context, c *Content, sources []meterSource) error {
	present := c.Consumption
	start := present.time(present.from())
	shift := shiftOf(start, present.time(present.to()))
	steps, err := Period{From: shift(start, -1), To: start}.steps(present.Length)
	if err != nil {
		return err
	}
	m, err := l.measure(ctx, c, sources, steps)
	if m == nil {
		return err
	}
	earlier := m.result()
	if earlier == nil {
		c.notePast("the previous period has no readings to compare with")
		return nil
	}
	m.explain(c, "in the previous period, ")
	present.Previous = present.compare(earlier, shift, m.now)
	if math.IsNaN(present.Previous.Change) && m.now >= present.Edges[1] && earlier.Sum.Total > 0 {
		c.notePast("there is no percentage, because the two periods do not have readings of as many meters")
	}
	return nil
}

// compare compares only what readings cover alike: a meter that has not reported is no saving.
func (c *Consumption) compare(earlier *Consumption, shift func(time.Time, int) time.Time, now int64) *Comparison {
	beside, meters := newStack(c.count()), make([]float64, c.count())
	for i, amount := range earlier.Sum.Amounts {
		step := c.index(shift(earlier.time(earlier.Edges[i]), 1).UnixMilli())
		if step >= 0 && step < c.count() {
			beside.add(step, amount)
			meters[step] = earlier.meters[i]
		}
	}
	x := &Comparison{Words: earlier.Words(), Total: earlier.Sum.Total, Amounts: beside.Amounts, Change: math.NaN(), Ongoing: now < c.to()}
	var sum, earlierSum float64
	if x.Ongoing {
		for i := range c.index(now) {
			if areAlike(c.meters[i], meters[i]) {
				sum += c.Sum.Amounts[i]
				earlierSum += beside.Amounts[i]
			}
		}
	} else if areAlike(c.usualMeters(), earlier.usualMeters()) {
		sum, earlierSum = c.Sum.Total, earlier.Sum.Total
	}
	if earlierSum > 0 {
		x.Change = sum/earlierSum - 1
	}
	return x
}

// usualMeters returns how many meters cover a step on average.
func (c *Consumption) usualMeters() (mean float64) {
	for _, n := range c.meters {
		mean += n / float64(c.count())
	}
	return mean
}

// areAlike reports whether two numbers of meters differ by less than a hundredth.
func areAlike(a, b float64) bool { return math.Abs(a-b) < b/100 }
