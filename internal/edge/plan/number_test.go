package plan

import (
	"fmt"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestScaling(t *testing.T) {
	for _, c := range []struct {
		keys      string
		raw, want any
	}{
		{"scale: 0.1", int64(3), 0.3},
		{"scale: 0.1", 0.3, 0.03},
		{"scale: 0.001", uint64(123456789012345), 123456789012.345},
		{"scale: 0.1, offset: -273.15", int64(2931), 19.95},
		{"offset: 1", int64(1<<63 - 2), int64(1<<63 - 1)},
		{"scale: 10", uint64(1844674407370955161), uint64(18446744073709551610)},
		{"unit: Wh", uint64(1<<64 - 1), uint64(1<<64 - 1)},
		{"offset: -040", int64(65), int64(25)},
		{"scale: 0100, max: 0200", int64(2), int64(200)},
		{"scale: 0x10, offset: 1e1", int64(1), int64(26)},
	} {
		x, err := Parse(fmt.Sprintf("sources: [{name: s, address: 'modbus://plc', points: [{name: p, holding: 0, %s}]}]", c.keys))
		require.OK(t, err)
		if got, fault := x.Sources[0].Points[0].Convert(c.raw, 0); got != c.want || fault != "" {
			t.Errorf("%v with %s is %v %s, want %v", c.raw, c.keys, got, fault, c.want)
		}
	}
}
