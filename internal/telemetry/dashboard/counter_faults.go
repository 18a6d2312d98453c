package dashboard

import (
	"cmp"
	"slices"
)

// Meters send a 0 while they start, round a last digit down, and are exchanged. Taking each fall for a reset
// would count their whole reading once more, so a jump is judged by the readings around it.
const (
	// closeShare is from which share of a reading a lower one is the same count, and not a new one.
	closeShare = 0.9
	// The nearRises next rises on each side of a reading, among contextReadings, tell how fast a counter runs.
	nearRises       = 8
	contextReadings = 1000
	// A counter is believed to run so many times faster than that from 0 after a fall, and at any other time.
	fasterAfterFall = 4
	fasterAtMost    = 1000
)

// isSteady reports whether there is nothing to judge, even if each sample stands for many readings.
func (c *counter) isSteady() bool {
	for i := 1; i < len(c.samples); i++ {
		earlier, later := c.samples[i-1].value, c.samples[i].value
		if later < earlier || earlier == 0 || earlier < closeShare*later && later-earlier > fasterAfterFall*c.likelyRise(i) {
			return false
		}
	}
	return len(c.vague) == 0
}

// findRestarts learns with which values a counter begins that is often reset, such as that of a day's rain.
func (c *counter) findRestarts() {
	var beginnings []float64
	var level float64
	for i, s := range c.samples {
		if s.value > 0 && s.value < closeShare*level && c.samples[i-1].value == 0 {
			beginnings = append(beginnings, s.value)
		}
		level = cmp.Or(s.value, level)
	}
	slices.Sort(beginnings)
	if n := len(beginnings); n >= 2 { // one may be a new meter
		c.restartsUpTo = fasterAfterFall * beginnings[n-2]
	}
}

// dropFaulty removes readings that are too high, and falls after which the counter goes on where it was.
func (c *counter) dropFaulty() {
	if slices.IsSortedFunc(c.samples, func(a, b sample) int { return cmp.Compare(a.value, b.value) }) {
		return
	}
	kept := []sample{c.samples[0]}
	var lastRise sample // by how much, and in how long a time
	for i := 1; i < len(c.samples); i++ {
		last, s := kept[len(kept)-1], c.samples[i]
		if n := max(c.faultyRun(last.value, lastRise, c.samples[i:]), c.excursion(last.value, i)); n > 0 {
			c.faulty = append(c.faulty, s.at)
			i += n - 1
			continue
		}
		if s.value > last.value && !c.jumps(i) {
			lastRise = sample{s.at - last.at, s.value - last.value}
		}
		kept = append(kept, s)
	}
	c.samples = kept
}

// faultyRun returns how many of the samples that follow a level are faulty.
func (c *counter) faultyRun(level float64, lastRise sample, next []sample) int {
	value := next[0].value
	if value == level {
		return 0
	}
	n := slices.IndexFunc(next, func(s sample) bool { return s.value != value })
	if n < 0 || next[n].value < level {
		return 0
	}
	then := next[n].value
	_, climbed := slices.BinarySearch(c.climbed, next[0].at)
	isSpike := then < value && !climbed && (closeShare*then < level || level > 0 && value > fasterAtMost*then)
	likely := lastRise.value * min(float64(next[n].at-next[n-1].at)/float64(lastRise.at), 1)
	isDropout := value < level && (value >= closeShare*level || then-value > max(fasterAfterFall*likely, c.restartsUpTo))
	if isSpike || isDropout {
		return n
	}
	return 0
}

// excursion returns for how many samples a counter has jumped away from a level before it jumps back, as with a wrong scale.
func (c *counter) excursion(level float64, i int) int {
	isNear := func(s sample) bool { return s.value >= level && closeShare*s.value < level }
	if isNear(c.samples[i]) || !c.jumps(i) {
		return 0
	}
	n := slices.IndexFunc(c.samples[i:min(i+contextReadings, len(c.samples))], isNear)
	if n < 0 || c.samples[i+n].value > c.samples[i+n-1].value && !c.jumps(i+n) {
		return 0
	}
	return n
}

// jumps reports whether the counter was set to a sample's value, and has not counted up to it.
func (c *counter) jumps(i int) bool {
	earlier, later := c.samples[i-1].value, c.samples[i].value
	switch {
	case later < earlier && (later < 0 || later >= closeShare*earlier):
		return true
	case later <= c.restartsUpTo, later >= earlier && later <= 2*earlier:
		return false
	}
	likely := c.likelyRise(i)
	if later > earlier {
		return likely > 0 && later-earlier > fasterAtMost*likely
	}
	return later > cmp.Or(fasterAfterFall*likely, earlier/2)
}

// likelyRise returns what the counter would have counted before a sample at its highest speed nearby, or 0.
func (c *counter) likelyRise(i int) float64 {
	var fastest float64
	for _, direction := range [...]int{-1, 1} {
		rises := 0
		for j := i + direction; rises < nearRises && j > max(i-contextReadings, 0) && j < min(i+contextReadings, len(c.samples)); j += direction {
			if earlier, later := c.samples[j-1], c.samples[j]; earlier.value != 0 && later.value > earlier.value {
				fastest = max(fastest, (later.value-earlier.value)/float64(later.at-earlier.at))
				rises++
			}
		}
	}
	return fastest * float64(c.samples[i].at-c.samples[i-1].at)
}
