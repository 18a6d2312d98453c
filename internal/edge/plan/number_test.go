package plan

import (
	"fmt"
	"testing"
)

func TestScaling(t *testing.T) {
	for _, c := range []struct {
		keys      string
		raw, want float64
	}{
		{"scale: 0.1", 3, 0.3},
		{"scale: 0.001", 123456789012345, 123456789012.345},
		{"scale: 0.1, offset: -273.15", 2931, 19.95},
		{"offset: 1", 1<<53 - 2, 1<<53 - 1},
		{"offset: -040", 65, 25},
		{"scale: 0100, max: 0200", 2, 200},
		{"scale: 0x10, offset: 1e1", 1, 26},
	} {
		x, err := Parse(fmt.Sprintf("sources: [{name: s, address: 'modbus://plc', points: [{name: p, holding: 0, %s}]}]", c.keys))
		if err != nil {
			t.Fatal(err)
		}
		if got, fault := x.Sources[0].Points[0].Convert(c.raw); got != c.want || fault != "" {
			t.Errorf("%v with %s is %v %s, want %v", c.raw, c.keys, got, fault, c.want)
		}
	}
}
