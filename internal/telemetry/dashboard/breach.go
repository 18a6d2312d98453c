package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// concern orders the levels by how much a plot must show them. Leaving a good range is a breach too.
var concern = map[string]int{Good: -1, Warning: 1, Critical: 2}

// worst returns lowest or highest if that has a worse level than v, and otherwise v.
func (p Panel) worst(v, lowest, highest float64) float64 {
	for _, extreme := range [...]float64{highest, lowest} {
		if concern[p.Level(extreme)] > concern[p.Level(v)] {
			v = extreme
		}
	}
	return v
}

// showBreaches replaces each point of a device's line that hides a breach of a threshold by the reading that breached it.
func (l *loader) showBreaches(ctx context.Context, c *Content, line *Line) error {
	if len(c.Thresholds) == 0 || line.OtherUnit {
		return nil
	}
	if line.lastOfSteps {
		if err := l.addExtremes(ctx, line); err != nil {
			return err
		}
	}
	for i := range line.Points {
		p := &line.Points[i]
		if worst := c.worst(p.Mean(), p.Min, p.Max); worst != p.Mean() {
			p.Sum, p.Count = worst, 1
			line.Peaks = true
		}
	}
	return nil
}

// addExtremes gives the last numbers of steps the lowest and highest of those steps.
func (l *loader) addExtremes(ctx context.Context, line *Line) error {
	aggregates, err := line.channel.Query(ctx, l.period.From, l.period.To, l.period.Step(), "")
	for _, a := range aggregates {
		i, found := slices.BinarySearchFunc(line.Points, a.Time, func(p tsdb.Point, at int64) int { return cmp.Compare(p.Time, at) })
		if found {
			convert(&a, line.conversion)
			line.Points[i].Min, line.Points[i].Max = a.Min, a.Max
		}
	}
	return err
}

// mayHideBreach reports whether a sum or an average of devices may have breached a threshold within a step that does not show it.
// Aggregates do not say whether the devices had their extremes at the same time.
func (s *combinedSeries) mayHideBreach(p Panel, how string) bool {
	if how != Sum && how != Mean {
		return false
	}
	for i, t := range s.totals {
		share := 1.0
		if how == Mean {
			share = float64(t.count)
		}
		if s.reported[i] && p.worst(t.sum/share, t.sumOfLowest/share, t.sumOfHighest/share) != t.sum/share {
			return true
		}
	}
	return false
}

// Caption says what the points of a plot are, as in "averages of 6 hours".
func (c Content) Caption() string {
	var parts []string
	peaks := ""
	for _, line := range c.Lines {
		part := line.pointWords() + " of " + stepWords(time.Duration(line.Step)*time.Millisecond)
		if len(line.Points) > 0 && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
		if line.Peaks {
			peaks = ", or the peak where it passes a threshold"
		}
	}
	return strings.Join(parts, " and ") + peaks
}

func (l Line) pointWords() string {
	switch {
	case l.combine == Count:
		return "counts in steps"
	case l.lastOfSteps:
		return "last values"
	case l.combine == Min:
		return "lowest values"
	case l.combine == Max:
		return "highest values"
	}
	return "averages"
}

// stepWords names one of the steps.
func stepWords(step time.Duration) string {
	n, name := step.Milliseconds(), "millisecond"
	switch {
	case step >= time.Hour:
		n, name = int64(step.Hours()), "hour"
	case step >= time.Minute:
		n, name = int64(step.Minutes()), "minute"
	case step >= time.Second:
		n, name = int64(step.Seconds()), "second"
	}
	if n > 1 {
		name += "s"
	}
	return fmt.Sprint(n, " ", name)
}
