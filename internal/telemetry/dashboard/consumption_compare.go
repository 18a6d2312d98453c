package dashboard

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A Comparison is the consumption of the period before another.
type Comparison struct {
	Words   string // that name the period
	Total   float64
	Amounts []float64 // by the steps of the later period; NaN where it has no such step, or nothing is known

	// Change is the fraction by which the later period is higher, or NaN if that is unknown. For a period that
	// is not over, only its finished steps are compared.
	Change  float64
	Ongoing bool

	Doubtful bool // one of its bars is doubtful
}

// doubt returns the text to add to the total if it is doubtful.
func (x *Comparison) doubt() string {
	if x.Doubtful {
		return " (parts are doubtful)"
	}
	return ""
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
	start := present.time(present.From())
	shift := shiftOf(start, present.time(present.To()))
	steps, err := present.earlierSteps(shift)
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
	present.Previous = present.compare(earlier, shift, m.meter.Now)
	if present.mixesUnits || earlier.mixesUnits {
		present.Previous.Change = math.NaN()
		c.notePast("there is no percentage, because the unit has changed")
		return nil
	}
	if math.IsNaN(present.Previous.Change) && present.Finished(m.meter.Now) > 0 && earlier.Sum.Total > 0 {
		c.notePast("there is no percentage, because the two periods do not have readings of as many meters")
	}
	return nil
}

// earlierSteps divides the period before c. If c has partial steps, each of its bars is paired with a step exactly one period
// earlier, because the calendar would divide the two periods differently.
func (c *Consumption) earlierSteps(shift func(time.Time, int) time.Time) (Steps, error) {
	start := c.time(c.From())
	earlier := Period{From: shift(start, -1), To: start}
	steps, err := earlier.steps(c.Length)
	if err != nil || !c.Grid.Exact && !steps.Grid.Exact {
		return steps, err
	}
	edges := []int64{steps.From()}
	for _, edge := range c.Edges[1:c.Count()] {
		at := shift(c.time(edge), -1).UnixMilli()
		if at > edges[len(edges)-1] && at < steps.To() { // an hour may be missing from the earlier day
			edges = append(edges, at)
		}
	}
	steps.Edges = append(edges, steps.To())
	steps.Grid = tsdb.Grid{Step: min(c.Length, oneDay).Milliseconds(), Origin: steps.Edges[1], Exact: true}
	return steps, nil
}

// compare compares only the steps that readings cover equally in both periods: a meter that has not reported is not a saving.
func (c *Consumption) compare(earlier *Consumption, shift func(time.Time, int) time.Time, now int64) *Comparison {
	beside, meters := newStack(c.Count()), make([]float64, c.Count())
	for i, amount := range earlier.Sum.Amounts {
		step := c.Index(shift(earlier.time(earlier.Edges[i]), 1).UnixMilli())
		if step >= 0 && step < c.Count() {
			beside.add(step, amount)
			meters[step] = earlier.meters[i]
		}
	}
	x := &Comparison{Words: earlier.Words(), Total: earlier.Sum.Total, Amounts: beside.Amounts, Change: math.NaN(), Ongoing: c.running}
	x.Doubtful = slices.Contains(earlier.Doubtful, true)
	var sum, earlierSum float64
	if x.Ongoing {
		for i := range c.Finished(now) {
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
		mean += n / float64(c.Count())
	}
	return mean
}

// areAlike reports whether two numbers of meters differ by less than a hundredth.
func areAlike(a, b float64) bool { return math.Abs(a-b) < b/100 }
