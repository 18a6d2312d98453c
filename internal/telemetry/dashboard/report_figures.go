package dashboard

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/telemetry/history"
)

const noReadings = "no readings"

// A formatter writes a number with its unit.
type formatter func(history.Display, float64) string

// numberFormat does not group thousands: to half of the world, 2,232 is a little over two.
func numberFormat(decimalComma bool) formatter {
	signs := strings.NewReplacer(",", "")
	if decimalComma {
		signs = strings.NewReplacer(",", "", ".", ",")
	}
	return func(d history.Display, x float64) string {
		return strings.TrimSpace(signs.Replace(d.Number(x)) + " " + d.Unit)
	}
}

// dropGuesses leaves only the period's own readings to the lines whose values merely seem to hold until the next.
func (c *Content) dropGuesses(ctx context.Context) error {
	for i := range min(len(c.Lines), maxFigures) {
		line := &c.Lines[i]
		if !line.guessed {
			continue
		}
		points, err := line.channel.Aggregate(ctx, line.Steps.from(), line.Steps.to(), line.Steps.grid)
		if err != nil {
			return err
		}
		line.Points = nil
		s := sampler{Steps: line.Steps, perStep: line.perStep}
		s.each(points, 0, line.conversion, line.addPoint)
	}
	return nil
}

// figures sums up what the panel shows of its period.
func (c *Content) figures(format formatter) (all []Figure) {
	if x := c.Consumption; x != nil {
		return x.figures(format)
	}
	for _, line := range c.Lines {
		all = append(all, Figure{line.Name, line.summary(format)})
	}
	if len(all) == 0 {
		return []Figure{{"All devices", noReadings}}
	}
	return all
}

func (c *Consumption) figures(format formatter) []Figure {
	total := format(c.Display, c.Sum.Total)
	if slices.Contains(c.Estimated, true) || slices.Contains(c.Doubtful, true) || slices.ContainsFunc(c.Sum.Amounts, math.IsNaN) {
		total += " (parts are estimated, doubtful or missing; see the file)"
	}
	all := []Figure{{"Total", total}}
	if c.Previous != nil {
		all = append(all, Figure{"Previous period", format(c.Display, c.Previous.Total)})
	}
	if len(c.Stacks) == 1 {
		return all
	}
	for _, stack := range c.Stacks {
		all = append(all, Figure{stack.Name, format(c.Display, stack.Total)})
	}
	return all
}

// summary gives a device's lowest and highest reading where the line's points have those, and else says what it gives.
func (l Line) summary(format formatter) string {
	if n := len(l.stretches); n > 0 {
		return "ended as " + l.stretches[n-1].state
	}
	if len(l.Points) == 0 {
		return noReadings
	}
	hasExtremes := l.combine == "" && l.resolution == 0 && (l.perStep == Mean || l.perStep == lastNumber)
	low, high, total := math.Inf(1), math.Inf(-1), 0.0
	for _, p := range l.Points {
		if !hasExtremes {
			p = number(p.Mean())
		}
		low, high, total = min(low, p.Min), max(high, p.Max), total+p.Mean()
	}
	switch {
	case hasExtremes:
		return "lowest " + format(l.Display, low) + ", highest " + format(l.Display, high)
	case l.perStep == Sum && (l.combine == "" || l.combine == Sum):
		return "sum " + format(l.Display, tidy(total))
	}
	return l.pointWords() + " of " + stepWords(l.Steps.Length) + " from " + format(l.Display, low) + " to " + format(l.Display, high)
}
