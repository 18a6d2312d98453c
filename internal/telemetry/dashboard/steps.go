package dashboard

import (
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/figure"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// The steps that a panel can ask for.
const (
	Hour  = "hour"
	Day   = "day"
	Week  = "week"
	Month = "month"

	year = "year"
)

const (
	maxSteps       = 600  // across a plot
	maxChosenSteps = 1500 // if the panel names its step
	usualBars      = 62   // of consumption, unless it does
)

var (
	calendarSteps = []string{Hour, Day, Week, Month}
	usualLengths  = map[string]time.Duration{Hour: time.Hour, Day: oneDay, Week: 7 * oneDay, Month: 31 * oneDay}
)

// roundSteps are the lengths that a plot averages over. From an hour up they are read from stored aggregates.
var roundSteps = []time.Duration{
	10 * time.Millisecond, 100 * time.Millisecond, time.Second, 2 * time.Second, 10 * time.Second,
	time.Minute, 5 * time.Minute, time.Hour, 6 * time.Hour, oneDay,
}

// Step returns the time that one point of a plot covers, unless its panel names another.
func (p Period) Step() time.Duration {
	for _, step := range roundSteps {
		if p.To.Sub(p.From)/step <= maxSteps {
			return step
		}
	}
	return oneDay
}

// shortestStep returns the shortest step in which the period can be read for some devices.
func (p Period) shortestStep(devices int) time.Duration {
	return figure.ShortestStep(p.To.Sub(p.From), devices)
}

// Steps divide a period by the clocks of its zone.
type Steps = figure.Steps

// steps divides p. The first and the last step are cut to it, so that a total has nothing from outside.
func (p Period) steps(length time.Duration) (Steps, error) {
	s, err := p.coveringSteps(length)
	if err != nil {
		return s, err
	}
	from := p.From.UnixMilli()
	to := max(p.To.UnixMilli(), from+1)
	s.Grid.Exact = s.From() != from || s.To() != to
	s.Edges[0], s.Edges[s.Count()] = from, to
	return s, nil
}

// coveringSteps returns the whole steps that cover p.
func (p Period) coveringSteps(length time.Duration) (s Steps, err error) {
	s = Steps{Length: length, Grid: tsdb.Grid{Step: length.Milliseconds()}}
	if length >= time.Hour {
		s.Grid.Zone = p.zone().String()
	}
	if length == usualLengths[Month] {
		s.Grid.Step = oneDay.Milliseconds()
		for n := 0; n == 0 || s.To() < p.To.UnixMilli(); n++ {
			s.Edges = append(s.Edges, startOf(Month, p.From.In(p.zone()), n).UnixMilli())
		}
		return s, nil
	}
	s.Edges, err = s.Grid.Edges(p.From.UnixMilli(), max(p.To.UnixMilli(), p.From.UnixMilli()+1))
	if err != nil {
		return s, err
	}
	if !slices.ContainsFunc(s.Edges, func(at int64) bool { return (at-s.From())%s.Grid.Step != 0 }) {
		s.Grid.Zone, s.Grid.Origin = "", s.From() // the same steps, which are quicker to read
	}
	return s, nil
}

// chosenLength returns the length of the step that the panel names, or of a longer one if the period has too many.
func (c *Content) chosenLength(p Period) time.Duration {
	i := slices.Index(calendarSteps, c.Step)
	for p.To.Sub(p.From)/usualLengths[calendarSteps[i]] > maxChosenSteps {
		i++
	}
	if calendarSteps[i] != c.Step {
		c.notePast("this period has more than %d %ss, so it is shown by %s", maxChosenSteps, c.Step, calendarSteps[i])
	}
	return usualLengths[calendarSteps[i]]
}

// stepWords names the length of a step.
func stepWords(step time.Duration) string {
	for name, length := range usualLengths {
		if step == length {
			return "1 " + name
		}
	}
	switch {
	case step >= time.Hour:
		return counted(int(step.Hours()), "hour")
	case step >= time.Minute:
		return counted(int(step.Minutes()), "minute")
	case step >= time.Second:
		return counted(int(step.Seconds()), "second")
	}
	return counted(int(step.Milliseconds()), "millisecond")
}

// counted returns a number with its noun, as in "1,200 devices".
func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return grouped(n) + " " + noun
}

func grouped(n int) string { return history.Display{}.Number(float64(n)) }
