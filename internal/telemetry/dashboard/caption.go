package dashboard

import (
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/figure"
)

// partlyEstimated is the caption for time-weighted averages that are not all computed from single readings.
const partlyEstimated = "partly estimated from stored aggregates"

// partlyCovered is the caption for points that do not have values for all of their steps.
const partlyCovered = "some cover only part of their time"

// Caption says what the points of a plot are, as in "averages of 6 hours".
func (c Content) Caption() string {
	var parts []string
	var peaks, guess, approximate, partial string
	for _, line := range c.Lines {
		part := line.pointWords() + " of " + stepWords(line.Steps.Length)
		if line.resolution > 0 {
			part += ", from averages of " + stepWords(line.resolution)
		}
		if len(line.Points) > 0 && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
		if line.Stepped && line.Description.IsOnChange() && line.Description.ReportsAssumed {
			guess = "; steps where a value seems to be sent only on change"
		}
		if line.approximate {
			approximate = "; " + partlyEstimated
		}
		if line.Steps.Length >= time.Hour && line.IsPartial() {
			partial = "; " + partlyCovered
		}
		if line.Peaks {
			peaks = ", or the peak where it passes a threshold"
		}
	}
	return strings.Join(parts, " and ") + peaks + guess + approximate + partial
}

// IsPartial reports whether some point stands for only a part of its step.
func (l Line) IsPartial() bool { return slices.ContainsFunc(l.Covered, figure.IsPartial) }

var perStepWords = map[string]string{Mean: "averages", Min: "lowest values", Max: "highest values", Sum: "sums", lastNumber: "last values"}

func (l Line) pointWords() string {
	isChosen := l.perStep != Mean && l.perStep != lastNumber && l.resolution == 0
	switch {
	case l.combine == Count:
		return "counts in steps"
	case isChosen && l.combine != "" && l.combine != l.perStep:
		return perStepWords[l.combine] + " of each device's " + perStepWords[l.perStep]
	case l.combine == Min || l.combine == Max:
		return perStepWords[l.combine]
	}
	return perStepWords[l.perStep]
}
