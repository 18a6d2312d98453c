package dashboard

import (
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// maxStoredResets bounds the falls that are made up for one aggregate.
const maxStoredResets = 1000

// A sample is a counter's value at a time, in Unix milliseconds.
type sample struct {
	at    int64
	value float64
}

// hasClimbed reports whether the numbers of an aggregate lead up to its highest, which so is no stray reading.
func hasClimbed(p *tsdb.Point) bool {
	others := (p.Sum - p.Max) / float64(p.Count-1)
	return p.Count > 2 && others-p.Min > (p.Max-p.Min)/10
}

// A counter turns the readings of one device into what it has counted between them.
type counter struct {
	allResets bool // as in Panel
	samples   []sample
	climbed   []int64 // the times of samples that are known to be no spikes

	restartsUpTo float64 // see findRestarts

	// The times of what was guessed. A vague sample is made up from an aggregate.
	resets, faulty, vague []int64
}

// read replaces the samples by those of traced aggregates and single readings.
func (c *counter) read(points []tsdb.Point, step int64) {
	*c = counter{allResets: c.allResets, samples: c.samples[:0], climbed: c.climbed[:0]}
	for i := range points {
		p := &points[i]
		switch t := p.Trace; {
		case p.Outside:
			c.add(p.Time, p.Sum)
		case t == nil: // the order of its numbers is not known
			c.vague = append(c.vague, p.Time+1)
			c.add(p.Time, p.Min)
			c.add(p.Time+step-1, p.Max)
		default:
			c.add(t.FirstAt, t.First)
			inner := len(c.samples)
			c.addFalls(p)
			c.add(t.LastAt, t.Last)
			if hasClimbed(p) {
				for _, s := range c.samples[inner:] {
					c.climbed = append(c.climbed, s.at)
				}
			}
		}
	}
}

func (c *counter) add(at int64, value float64) {
	if n := len(c.samples); n == 0 || c.samples[n-1].at < at {
		c.samples = append(c.samples, sample{at, value})
	}
}

// addFalls adds samples for the falls within an aggregate, which knows only their number and the sum of their peaks.
func (c *counter) addFalls(p *tsdb.Point) {
	t := p.Trace
	if t.Resets == 0 || t.Count <= 2 {
		return
	}
	c.vague = append(c.vague, t.LastAt)
	restartsOften := hasClimbed(p) && max(t.First, t.Last) < closeShare*p.Max
	if t.Unordered || t.Resets > 1 && !restartsOften && !c.allResets {
		c.faulty = append(c.faulty, t.FirstAt)
		return
	}
	falls := min(t.Resets, maxStoredResets)
	part := (t.LastAt - t.FirstAt) / (2*falls + 1)
	peak := max(t.Peaks/float64(falls), t.First)
	for i := range falls {
		c.add(t.FirstAt+(2*i+1)*part, peak)
		if p.Min < t.First || i+1 < falls {
			c.add(t.FirstAt+(2*i+2)*part, p.Min)
		}
		if i == 0 && falls > 1 {
			peak = (t.Peaks - peak) / float64(falls-1)
		}
	}
}

// each calls fn with what was counted from each sample to the next.
func (c *counter) each(fn func(from, to int64, amount float64)) {
	if !c.allResets {
		c.findRestarts()
		c.dropFaulty()
	}
	for i := 1; i < len(c.samples); i++ {
		earlier, later := c.samples[i-1], c.samples[i]
		amount := later.value - earlier.value
		switch {
		case !c.allResets && c.jumps(i):
			amount = 0
			c.faulty = append(c.faulty, later.at)
		case amount < 0:
			amount = max(later.value, 0)
			c.resets = append(c.resets, later.at)
		}
		fn(earlier.at, later.at, amount)
	}
}
