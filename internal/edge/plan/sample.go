package plan

import (
	"strconv"
	"time"
)

// WholeSource is the Point of a Sample that holds only a Warning about its source.
const WholeSource = -1

// A Sample is a driver's reading of one point.
type Sample struct {
	// Point is the point's index in the source.
	Point int
	// Member is appended to the point's name if the point has several channels, as in
	// "[2]" for an array, ".Speed" for a structure or ".kitchen" for a wildcard.
	Member string
	// Value is a bool, a string, or an unscaled float64, int64 or uint64. It is nil if
	// there is none, which leaves a gap.
	Value any
	// Spelling is a number as the machine wrote it, if Value loses that, as for "1.10" or "01234".
	Spelling string
	// Exponent is a power of ten that the machine gave with a number, as SunSpec does.
	Exponent int
	// Unrecorded marks a Value that shows that the point is configured correctly, but
	// whose age is unknown, or which has been recorded before.
	Unrecorded bool
	// Time is when the machine had the value. If it is zero, the agent's clock counts.
	Time time.Time
	// Fault says why there is no good value. It never quotes one. Without a Member, it
	// holds for all of the point's channels, until one of them has a value again.
	Fault string
	// Warning is a problem that does not keep Value from being recorded, such as changes
	// that were lost before it. It is shown until a minute after it was last reported.
	Warning string
}

// A Report takes the samples that a driver read together. A channel may occur several
// times, oldest first. An empty report says that the source is reachable.
type Report func([]Sample)

// A Finding is a value that a driver has discovered.
type Finding struct {
	Name  string // any text
	Keys  string // where it is, in YAML, as in "holding: 12"
	Value any
	Idle  bool // probably unused, so it is written as a comment

	Problem string // why there is no Value
}

// Widen returns the float64 that prints like f: 21.3, not 21.299999237060547.
func Widen(f float32) float64 {
	v, _ := strconv.ParseFloat(strconv.FormatFloat(float64(f), 'g', -1, 32), 64)
	return v
}

// Narrow reverses Widen. A plain conversion could round twice.
func Narrow(v float64) float32 {
	f, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', -1, 64), 32)
	return float32(f)
}
