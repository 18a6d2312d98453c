// Package series stores the readings of channels, compressed and sealed, in one
// Pebble store.
//
// Append writes a batch of readings as one journal record and keeps them in memory.
// Flush merges them into each channel's blocks and hourly aggregates, then deletes
// the journal. Expire folds old readings into minutes, and old hours into days.
//
// A channel has at most one reading per millisecond, and the first one stays. That
// makes replaying the journal, and sending a reading twice, harmless.
//
// The package does not decide who may read or write.
package series

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Limits on channels.
const (
	MaxPerSource = 2000
	MaxPerOrg    = 200_000
)

// A Name identifies a channel within an organisation.
type Name struct {
	Source  string // a device as TYPE:ID, or a topic
	Channel string
}

// A Reading is one value of a channel: a text if Text is not empty, else a number.
type Reading struct {
	Name
	Time    int64 // Unix milliseconds
	Value   float64
	Text    string
	Arrival bool // Time is only when it arrived, and may move so as not to collide
}

// A Point is a reading, or the aggregate of the numbers in a period that starts at Time.
type Point struct {
	Time          int64 // Unix milliseconds
	Sum, Min, Max float64
	Count         int64 // 0 for a text
	Text          string
}

func pointOf(t int64, v float64, text string) Point {
	if text != "" {
		return Point{Time: t, Text: text}
	}
	return Point{Time: t, Sum: v, Min: v, Max: v, Count: 1}
}

// Mean returns the average, which for a reading is its value.
func (p Point) Mean() float64 {
	if p.Min == p.Max {
		return p.Min
	}
	return tidy(p.Sum / float64(p.Count))
}

func (p *Point) add(q Point) {
	p.Sum, p.Min, p.Max, p.Count = p.Sum+q.Sum, min(p.Min, q.Min), max(p.Max, q.Max), p.Count+q.Count
}

// tidy removes the rounding noise from a sum of decimal fractions, which would
// otherwise be shown, and would not compress.
func tidy(v float64) float64 {
	if r := math.Round(v*1e6) / 1e6; math.Abs(r-v) <= math.Abs(v)*1e-13 {
		return r
	}
	return v
}

// A tier is a resolution at which points are stored. The values are part of keys.
type tier byte

const (
	raw tier = iota
	minutes
	hours
	days
)

// Lengths of time in milliseconds.
const (
	minute = int64(time.Minute / time.Millisecond)
	hour   = 60 * minute
	day    = 24 * hour
)

func floor(t, step int64) int64 { return t - t%step }

// fold aggregates the numbers among sorted points by periods of step.
func fold(points []Point, step int64) (out []Point) {
	for _, p := range points {
		if p.Time = floor(p.Time, step); p.Count == 0 {
			continue
		}
		if n := len(out); n > 0 && out[n-1].Time == p.Time {
			out[n-1].add(p)
		} else {
			out = append(out, p)
		}
	}
	return out
}

func byTime(a, b Point) int { return cmp.Compare(a.Time, b.Time) }

// search returns the index of the first of sorted points at or after t.
func search(points []Point, t int64) int {
	i, _ := slices.BinarySearchFunc(points, Point{Time: t}, byTime)
	return i
}
