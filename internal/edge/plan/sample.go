package plan

import (
	"strconv"
)

// A Sample is what a driver read for one point.
type Sample struct {
	Point int    // its index in the source
	Value any    // an unscaled float64, a bool or a string; nil if there is none
	Fault string // why the point has no good value; it never quotes one
}

// A Report takes the samples that a driver read together. An empty one says that the
// source is reachable.
type Report func([]Sample)

// A Finding is something that a driver discovered it can read.
type Finding struct {
	Name  string // any text
	Keys  string // where it is, in YAML, as in "holding: 12"
	Value any
	Idle  bool // probably unused, so it is written as a comment
}

// Widen returns the float64 that prints like f: 21.3, not 21.299999237060547.
func Widen(f float32) float64 {
	v, _ := strconv.ParseFloat(strconv.FormatFloat(float64(f), 'g', -1, 32), 64)
	return v
}
