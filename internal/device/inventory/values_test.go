package inventory

import (
	"slices"
	"testing"
)

func TestNumbersOfAQuantityGetOneUnit(t *testing.T) {
	devices := []string{"a", "b", "c", "d", "e"}
	sent := map[string]Value{
		"a": {Number: 10, Unit: "kW"}, "b": {Number: 900, Unit: "W"}, "c": {Number: 41, Unit: "°F"}, "d": {Number: 3, Unit: "°C"}, "e": {Number: 7},
	}
	want := map[string]Value{"a": {Number: 10_000, Unit: "W"}, "b": sent["b"], "c": {Number: 5, Unit: "°C"}, "d": sent["d"], "e": sent["e"]}
	for range 2 {
		v := newValues(len(devices))
		for _, device := range devices {
			v.add(device, sent[device])
		}
		v.convert()
		v.indexAll()
		for _, device := range devices {
			if got := *v.of(device); got != want[device] {
				t.Errorf("in the order %v, %s has %v, want %v", devices, device, got, want[device])
			}
		}
		slices.Reverse(devices)
	}
}
