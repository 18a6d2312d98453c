package dashboard

import (
	"slices"
	"strings"
)

// partlyEstimated is the caption for time-weighted averages that are not all computed from single readings.
const partlyEstimated = "partly estimated from stored aggregates"

// Caption says what the points of a plot are, as in "averages of 6 hours".
func (c Content) Caption() string {
	var parts []string
	var peaks, guess, approximate string
	for _, line := range c.Lines {
		part := line.pointWords() + " of " + stepWords(line.Steps.Length)
		if line.resolution > 0 {
			part += ", from averages of " + stepWords(line.resolution)
		}
		if len(line.Points) > 0 && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
		if line.guessed {
			guess = "; steps where a value seems to be sent only on change"
		}
		if line.approximate {
			approximate = "; " + partlyEstimated
		}
		if line.Peaks {
			peaks = ", or the peak where it passes a threshold"
		}
	}
	return strings.Join(parts, " and ") + peaks + guess + approximate
}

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
