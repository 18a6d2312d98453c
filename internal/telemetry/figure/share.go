package figure

import (
	"slices"

	"github.com/keepmq/keepmq/internal/iam/devices"
)

// A Share is the time of one meter that a viewer may see. A counter is judged on all its readings, as it is for the owner, and the
// amount between two readings is then divided by time. So the customers' parts add up to the whole, even across an exchange of the meter.
type Share struct {
	periods devices.Periods
	Partly  bool // otherwise it is all the time
}

// ShareOf returns the time of a source that a viewer's tenures have.
func ShareOf(tenures devices.Tenures, source string) Share {
	periods, partly := tenures.Of(source)
	return Share{periods, partly}
}

// Length returns how much of the time from one moment to another is in the share.
func (s Share) Length(from, to int64) (total int64) {
	if !s.Partly {
		return to - from
	}
	for _, p := range s.periods {
		total += max(min(to, p.To)-max(from, p.From), 0)
	}
	return total
}

// Within returns the parts of a time that are in the share.
func (s Share) Within(from, to int64) (parts devices.Periods) {
	if !s.Partly {
		return devices.Periods{{From: from, To: to}}
	}
	for _, p := range s.periods {
		if p.From < to && from < p.To {
			parts = append(parts, devices.Period{From: max(p.From, from), To: min(p.To, to)})
		}
	}
	return parts
}

// Lacks reports whether none of a time is in the share.
func (s Share) Lacks(from, to int64) bool { return s.Partly && !s.periods.Overlap(from, to) }

// HasAll reports whether all of a time is in the share.
func (s Share) HasAll(from, to int64) bool { return s.Length(from, to) == to-from }

// nearest returns the time at which a meter is read for an edge of the bars. That is the edge itself or, if the edge is in another
// customer's period, the hand-over within one of the two adjacent bars. It reports whether there is exactly one such time.
func (s Share) nearest(edges []int64, i int) (at int64, found bool) {
	edge := edges[i]
	if !s.Partly || slices.ContainsFunc(s.periods, func(p devices.Period) bool { return p.From <= edge && edge <= p.To }) {
		return edge, true
	}
	var times []int64
	for _, p := range s.periods {
		if i > 0 && edges[i-1] < p.To && p.To < edge {
			times = append(times, p.To)
		}
		if i+1 < len(edges) && edge < p.From && p.From < edges[i+1] {
			times = append(times, p.From)
		}
	}
	if len(times) != 1 {
		return 0, false
	}
	return times[0], true
}

// Overlaps reports whether two shares have some of a time in common.
func (s Share) Overlaps(other Share, from, to int64) bool {
	if !s.Partly {
		return !other.Lacks(from, to)
	}
	return slices.ContainsFunc(s.periods, func(p devices.Period) bool { return other.Length(max(p.From, from), min(p.To, to)) > 0 })
}
