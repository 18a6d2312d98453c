package mapping

import (
	"strings"
	"time"
)

// DeletionTime is the layout of the time in TYPE:ID~TIME, the former name of a deleted device.
const DeletionTime = "20060102T150405.000"

// CutFormer returns a name without the time of deletion, and reports whether it had one.
func CutFormer(name string) (string, bool) {
	before, after, found := strings.Cut(name, "~")
	if !found {
		return name, false
	}
	if _, err := time.Parse(DeletionTime, after); err != nil {
		return name, false
	}
	return before, true
}
