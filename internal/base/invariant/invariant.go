// Package invariant asserts what an algorithm relies on. The checks run in every test binary,
// the cluster simulator among them, and not in the program:
//
//	if invariant.Enabled {
//		invariant.Check(next > last, "offset %d follows %d", next, last)
//	}
package invariant

import (
	"fmt"
	"testing"
)

// Enabled reports whether invariants are checked. Test it first where a condition or its arguments cost time.
var Enabled = testing.Testing()

// Check panics with the formatted message if checks are enabled and the condition does not hold.
func Check(holds bool, format string, args ...any) {
	if Enabled && !holds {
		panic("invariant violated: " + fmt.Sprintf(format, args...))
	}
}
