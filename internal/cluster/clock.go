package cluster

import (
	"slices"
	"time"
)

// A reading is the time of some node's clock at a local moment. From there on it counts
// monotonic time, so a jump of this machine's clock does not move it.
type reading struct{ wall, at time.Time }

func readingOf(r report) reading { return reading{time.UnixMilli(r.Clock), time.Now()} }

func (r reading) now() time.Time { return r.wall.Add(time.Since(r.at)) }

// Now returns the majority's time. Sessions and messages expire by it, so that one
// wrong clock cannot end them early. Until the node has reached a majority, it is the local time.
func (c *Cluster) Now() time.Time {
	if r := c.clock.Load(); r != nil {
		return r.now()
	}
	return time.Now()
}

// setClock sets Now, and reports false if too few nodes have reported their time.
func (c *Cluster) setClock() bool { return c.setClockBy(c.view(c.roster.get())) }

func (c *Cluster) setClockBy(v view) bool {
	if c.minority() != nil {
		return false
	}
	c.clock.Store(new(majorityClock(v.primaryObservations())))
	return true
}

// majorityClock returns the median clock. If there are two medians, it picks the one closer to the
// time agreed so far, and otherwise the earlier one, because a clock that is ahead does more harm.
func majorityClock(seen []*nodeObservation) reading {
	var all []reading
	var agreed time.Time // according to the first member that knows it, so that all nodes decide alike
	for _, s := range seen {
		if s.err != nil {
			continue
		}
		all = append(all, s.clock)
		if agreed.IsZero() && s.Agreed != 0 {
			agreed = reading{time.UnixMilli(s.Agreed), s.clock.at}.now()
		}
	}
	if len(all) == 0 { // this node was removed
		return reading{time.Now(), time.Now()}
	}
	slices.SortFunc(all, func(a, b reading) int { return a.now().Compare(b.now()) })
	earlier, later := all[(len(all)-1)/2], all[len(all)/2]
	if later.now().Sub(agreed).Abs() < earlier.now().Sub(agreed).Abs() {
		return later
	}
	return earlier
}
