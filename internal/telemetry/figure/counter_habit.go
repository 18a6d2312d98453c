package figure

import (
	"cmp"
	"slices"
)

// Counters that are reset regularly
//
// A counter such as "yield today" starts again each midnight. Its resets are harmless as long as they keep to that habit,
// and the habit also shows where the readings mislead:
//
//	readings  14  0 ... 14  (outage over midnight)  20    the rise of 6 hides a reset
//	readings  14  0 ... 7   (outage over midnight)  1     the rest of the first day is unknown
//	readings  1   0  0  1  0  0                           yesterday's total has come again
const (
	// habitualResets is how many resets count as regular, if the meter is read more often than daily.
	habitualResets = 3
	// nearbyResets is how many resets on each side determine the usual gap. The night of an inverter that sleeps changes with the season.
	nearbyResets = 3
)

// A resetHabit describes when a counter is reset. Its times are in milliseconds.
type resetHabit struct {
	resets   []timeSpan // the gaps between readings in which a reset was seen, in order
	timely   []timeSpan // those that are no outage, and so tell when resets happen
	interval int64      // the usual time between readings
	period   int64      // the time between resets, or 0 if they keep to none
}

func (s timeSpan) length() int64 { return s.to - s.from }

func (s timeSpan) middle() int64 { return s.from + s.length()/2 }

func newResetHabit(resets []timeSpan, interval int64) resetHabit {
	h := resetHabit{resets: resets, interval: interval}
	for _, gap := range resets {
		if !h.isOutage(gap) {
			h.timely = append(h.timely, gap)
		}
	}
	h.period = periodOfResets(h.timely)
	return h
}

// periodOfResets returns the median time between resets, if at least half of those times are about a multiple of it, or else 0.
// A single such time is enough only if it is a day, because a day that is shown alone may have just two resets before it.
func periodOfResets(resets []timeSpan) int64 {
	if len(resets) < 2 {
		return 0
	}
	times := make([]int64, len(resets)-1)
	for i := range times {
		times[i] = resets[i+1].middle() - resets[i].middle()
	}
	period, regular := lowerMedian(times), 0
	for _, t := range times {
		if isAboutMultiple(t, period) {
			regular++
		}
	}
	if 2*regular < len(times) || regular < 2 && !isAboutMultiple(period, oneDay.Milliseconds()) {
		return 0
	}
	return period
}

// isAboutMultiple allows a tenth of the period, for months and for changes of the clocks.
func isAboutMultiple(t, period int64) bool {
	rest := t % period
	return t > period/2 && min(rest, period-rest) <= period/10
}

// firstEndingFrom returns the index of the first span that ends at or after a time.
func firstEndingFrom(spans []timeSpan, at int64) int {
	i, _ := slices.BinarySearchFunc(spans, at, func(s timeSpan, at int64) int { return cmp.Compare(s.to, at) })
	return i
}

// isOutage reports whether a gap is clearly longer than those in which the resets near it were seen. There must be a reset.
func (h resetHabit) isOutage(gap timeSpan) bool {
	i := firstEndingFrom(h.resets, gap.to)
	lengths := make([]int64, 0, 2*nearbyResets+1)
	for _, near := range h.resets[max(i-nearbyResets, 0):min(i+nearbyResets+1, len(h.resets))] {
		lengths = append(lengths, near.length())
	}
	usual := lowerMedian(lengths)
	return gap.length() > usual+max(fewReadings*h.interval, usual/8)
}

// followsClosely reports whether the reset in a gap comes far sooner after the previous one than the period.
func (h resetHabit) followsClosely(gap timeSpan) bool {
	i := firstEndingFrom(h.resets, gap.to)
	return i > 0 && gap.to-h.resets[i-1].to < min(h.period, oneDay.Milliseconds())/8
}

// missesReset reports whether a reset was due in a gap, and was not seen at about that time. There must be a period.
func (h resetHabit) missesReset(gap timeSpan) bool {
	slack := h.period / 24 // the clocks may have changed
	from, to := gap.from-slack, gap.to+slack
	known := h.timely[max(firstEndingFrom(h.timely, gap.to)-1, 0)].middle()
	due := known + (from-known)/h.period*h.period
	if due < from {
		due += h.period
	}
	for ; due <= to; due += h.period {
		i := firstEndingFrom(h.resets, due-h.period/10)
		if i == len(h.resets) || h.resets[i].from > due+h.period/10 {
			return true
		}
	}
	return false
}

// hiddenResets returns a finding for each gap over which the meter has not fallen, although it has probably been reset.
func (c *counter) hiddenResets(h resetHabit) (hidden []finding) {
	if h.period == 0 || c.onChange {
		return nil
	}
	for i := 1; i < len(c.samples); i++ {
		earlier, later := c.samples[i-1], c.samples[i]
		gap := timeSpan{earlier.at, later.at}
		if later.value < earlier.value || gap.length() <= (fewReadings+1)*h.interval {
			continue
		}
		if !h.missesReset(gap) || !c.rate.allows(c.shown(later), earlier, later) {
			continue
		}
		if lost := c.shown(earlier); lost > 0 || h.isOutage(gap) {
			hidden = append(hidden, finding{kind: unseenReset, from: gap.from, to: gap.to, at: gap.to, depth: lost})
		}
	}
	return hidden
}

// cancelEchoes leaves out readings that repeat the total from before a reset and then fall again, well before the next reset is due.
// After a day with a small total, the leap to it is within the meter's rate, so cancelExcursions does not find it.
func (c *counter) cancelEchoes() {
	type echo struct {
		first, back int   // the samples with which it begins, and after it
		delay       int64 // from the previous reset to its end
	}
	var echoes []echo
	var resets []timeSpan // all others
	previous := 0         // the sample after the latest reset
	for i := 1; i < len(c.samples); i++ {
		peak, after := c.samples[i-1], c.samples[i]
		if !c.isReset(peak.value, peak, after) {
			continue
		}
		first := c.endOfRun(i-1, -1)
		isRepeated := previous > 0 && first > previous && peak.value == c.samples[previous-1].value
		if isRepeated && c.samples[first-1].value <= after.value {
			echoes = append(echoes, echo{first, i, after.at - c.samples[previous].at})
		} else {
			resets = append(resets, timeSpan{peak.at, after.at})
		}
		previous = i
	}
	if len(echoes) == 0 {
		return
	}
	// A counter that stays at 0 on some days, such as that of rain, may seem to have a longer period than its day.
	period := min(newResetHabit(resets, c.rate.interval).period, oneDay.Milliseconds())
	var kept []sample
	next := 0 // the first sample that is neither kept nor left out yet
	for _, e := range echoes {
		if e.delay < period*3/4 {
			c.noteCancelled(e.first, e.back)
			kept = append(kept, c.samples[next:e.first]...)
			next = e.back
		}
	}
	c.samples = slices.Concat(kept, c.samples[next:])
	c.rate.learn(c.samples, c.climbed)
}

// A resetKind says how a reset fits the cycles of its counter.
type resetKind int

const (
	ordinaryReset resetKind = iota + 1 // from a value that a cycle may reach
	dueReset                           // likewise, and at a time of day at which the counter is often reset
	strayReset                         // from a value far above all cycles
)

// resetCycles describes a counter that starts again and again, such as with each shift or order. A cycle leads from one reset
// to the next without a jump. A meter that only drops out and comes back has none, and gets the zero value.
type resetCycles struct {
	resets  map[int]resetKind // by the sample that they lead to
	ceiling float64           // the highest value that a cycle may reach
}

// findCycles classifies the resets among jumps, which are given as the samples that they lead to.
func (c *counter) findCycles(jumps []int) resetCycles {
	const partsOfDay = 96
	partOf := func(i int) int64 {
		part := c.samples[i].at / (oneDay.Milliseconds() / partsOfDay)
		return (part%partsOfDay + partsOfDay) % partsOfDay
	}
	var resets []int
	var perPart [partsOfDay]int
	var ceiling float64
	complete := 0
	for n, i := range jumps {
		peak := c.samples[i-1]
		if !c.isReset(peak.value, peak, c.samples[i]) {
			continue
		}
		if len(resets) > 0 && resets[len(resets)-1] == jumps[n-1] {
			complete++
			ceiling = max(ceiling, jumpFactor*c.shown(peak))
		}
		resets = append(resets, i)
		perPart[partOf(i)]++
	}
	if complete < habitualResets-1 {
		return resetCycles{}
	}
	days := int(c.span().length() / oneDay.Milliseconds())
	often := max(habitualResets, days/4)
	cycles := resetCycles{resets: make(map[int]resetKind, len(resets)), ceiling: ceiling}
	for _, i := range resets {
		part := partOf(i)
		nearby := perPart[(part+partsOfDay-1)%partsOfDay] + perPart[part] + perPart[(part+1)%partsOfDay]
		switch {
		case c.shown(c.samples[i-1]) > ceiling:
			cycles.resets[i] = strayReset
		case nearby >= often:
			cycles.resets[i] = dueReset
		default:
			cycles.resets[i] = ordinaryReset
		}
	}
	return cycles
}
