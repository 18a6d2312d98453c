package modbus

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

func sourceWith(t *testing.T, keys, points string) plan.Source {
	t.Helper()
	p, err := plan.Parse(fmt.Sprintf("sources: [{name: s, address: 'modbus://plc', %s points: [%s]}]", keys, points))
	require.OK(t, err)
	return p.Sources[0]
}

func TestDecode(t *testing.T) {
	for _, c := range []struct {
		source, point string
		registers     []uint16
		want          string
	}{
		{"", "type: uint64", []uint16{0xFFFF, 0xFFFF, 0xFFFF, 0xFFFE}, "18446744073709551614"},
		{"", "type: int64", []uint16{0x8000, 0, 0, 1}, "-9223372036854775807"},

		// Manuals write one marker in three ways.
		{"", "type: int16, no_value: 0x8000", []uint16{0x8000}, "<nil>"},
		{"", "type: int16, no_value: 32768", []uint16{0x8000}, "<nil>"},
		{"", "type: int16, no_value: [1, -32768]", []uint16{0x8000}, "<nil>"},
		{"", "type: int32, order: CDAB, no_value: 0x80000000", []uint16{0, 0x8000}, "<nil>"},
		{"", "type: float32, no_value: -999.9", []uint16{0xC479, 0xF99A}, "<nil>"},
		{"no_value: sunspec,", "type: int16", []uint16{0xFFFF}, "-1"},
		{"no_value: sunspec,", "type: uint32", []uint16{0xFFFF, 0xFFFF}, "<nil>"},
		{"no_value: sunspec,", "type: float32", []uint16{0x7FC0, 0}, "<nil>"},
		{"no_value: sunspec,", "flags: {0: a}", []uint16{0xFFFF}, "<nil>"},
		{"no_value: sunspec,", "no_value: []", []uint16{0xFFFF}, "65535"},
		{"no_value: max,", "type: int32", []uint16{0x7FFF, 0xFFFF}, "<nil>"},
		{"", "type: float32", []uint16{0xFFC0, 0}, "the value is NaN; if the machine means that it has none, add no_value: nan"},

		{"", "scale_factor: 1", []uint16{2301, 0xFFFF}, "230.1"},
		{"", "scale_factor: 1, scale: 0.001", []uint16{23, 2}, "2.3"},
		{"", "scale_factor: 1", []uint16{0xFFFF, 0xFFFF}, "<nil>"},
		{"", "scale_factor: 1", []uint16{7, 0x8000}, "<nil>"},
		{"", "scale_factor: 1", []uint16{7, 230}, "the scale factor is not from -10 to 10"},

		{"", "bit: 4, bits: 3", []uint16{0b1_101_1111}, "5"},
		{"", "type: int16, bit: 8, bits: 8", []uint16{0xFE01}, "-2"},
		{"", "type: uint32, order: CDAB, bit: 17", []uint16{0, 2}, "true"},
		{"", "flags: {0: hot, 15: open}", []uint16{0x8000}, "false true"},
		{"", "bit: 1, count: 2", []uint16{2, 1}, "true false"},
	} {
		var data []byte
		for _, register := range c.registers {
			data = binary.BigEndian.AppendUint16(data, register)
		}
		var got []string
		for _, p := range sourceWith(t, c.source, "{name: p, holding: 0, "+c.point+"}").Points {
			x := decode(&p, data, 0)
			_, isNumber := plan.Float(x.Value)
			if p.IsMarker(x.Value) {
				x.Value = nil
			} else if isNumber && x.Fault == "" {
				x.Value, x.Fault = p.Convert(x.Value, x.Exponent)
			}
			if x.Fault != "" {
				x.Value, _, _ = strings.Cut(x.Fault, "; check")
			}
			got = append(got, plan.Format(x.Value))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s %s: %x is %q, want %q", c.source, c.point, c.registers, got, c.want)
		}
	}
}

// An inverter changes a value and its scale factor together, so two requests could pair
// the old one with the new one.
func TestScaleFactorIsInTheSameRequest(t *testing.T) {
	p := Poller{Source: sourceWith(t, "max_block: 6,", `{name: a, holding: 0}, {name: b, holding: 2, scale_factor: 6},
		{name: c, holding: 9, scale_factor: 6}, {name: d, holding: 3, count: 2, scale_factor: 6}`)}
	p.join()
	for _, whole := range p.blocks {
		for n := 1; n <= len(whole.points); n++ { // also after a refused block was split
			for _, part := range [][]int{whole.points[:n], whole.points[n-1:]} {
				q := p.request(block{points: part})
				for _, i := range part {
					first, end := p.Source.Points[i].Span()
					if first < q.first || end > q.first+q.count || q.count > 6 {
						t.Errorf("%+v is to read %s", q, p.Source.Points[i].Name)
					}
				}
			}
		}
	}
}
