package dashboard

import (
	"slices"
	"time"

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
	const maxValues = 2_000_000
	for _, step := range []time.Duration{time.Second, 10 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour} {
		steps := int(p.To.Sub(p.From) / step)
		if steps < history.MaxPoints && (step >= time.Hour || steps*devices < maxValues) {
			return step
		}
	}
	return oneDay
}

// Steps divide a period by the clocks of its zone, so their lengths can differ.
type Steps struct {
	Edges  []int64       // the start of each step and the end of the last, in Unix milliseconds
	Length time.Duration // the usual one

	grid tsdb.Grid // reads them, or the days of months; it is Exact if a step is cut
}

// steps divides p. The first and the last step are cut to it, so that a total has nothing from outside.
func (p Period) steps(length time.Duration) (Steps, error) {
	s, err := p.coveringSteps(length)
	if err != nil {
		return s, err
	}
	from := p.From.UnixMilli()
	to := max(p.To.UnixMilli(), from+1)
	s.grid.Exact = s.from() != from || s.to() != to
	s.Edges[0], s.Edges[s.count()] = from, to
	return s, nil
}

// coveringSteps returns the whole steps that cover p.
func (p Period) coveringSteps(length time.Duration) (s Steps, err error) {
	s = Steps{Length: length, grid: tsdb.Grid{Step: length.Milliseconds()}}
	if length >= time.Hour {
		s.grid.Zone = p.zone().String()
	}
	if length == usualLengths[Month] {
		s.grid.Step = oneDay.Milliseconds()
		for n := 0; n == 0 || s.to() < p.To.UnixMilli(); n++ {
			s.Edges = append(s.Edges, startOf(Month, p.From.In(p.zone()), n).UnixMilli())
		}
		return s, nil
	}
	s.Edges, err = s.grid.Edges(p.From.UnixMilli(), max(p.To.UnixMilli(), p.From.UnixMilli()+1))
	if err != nil {
		return s, err
	}
	if !slices.ContainsFunc(s.Edges, func(at int64) bool { return (at-s.from())%s.grid.Step != 0 }) {
		s.grid.Zone, s.grid.Origin = "", s.from() // the same steps, which are quicker to read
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

func (s Steps) count() int  { return len(s.Edges) - 1 }
func (s Steps) from() int64 { return s.Edges[0] }
func (s Steps) to() int64   { return s.Edges[s.count()] }

// index returns the step that has a time: -1 before the first, and their count after the last.
func (s Steps) index(at int64) int {
	i, isEdge := slices.BinarySearch(s.Edges, at)
	if isEdge {
		return i
	}
	return i - 1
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
