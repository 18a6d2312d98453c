package payload

import (
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/unit"
)

// A unit that is not known cannot be converted, so each one of a preset is either known or the only one of its quantity.
func TestTheUnitsOfPresetsAreKnown(t *testing.T) {
	alone := []string{"", "°", "dB", "dBm", "lx"}
	for _, units := range []map[string]string{hemtjanstUnits, shellyUnits, shellyGen1Units, tasmotaUnits} {
		for field, name := range units {
			if !unit.IsKnown(name) && !slices.Contains(alone, name) {
				t.Errorf("%s is in %q", field, name)
			}
		}
	}
}
