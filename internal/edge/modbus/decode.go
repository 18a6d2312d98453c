package modbus

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/packed"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// noScaleFactor is SunSpec's value for a scale factor that is not implemented.
const noScaleFactor = math.MinInt16

// maxScaleFactor bounds SunSpec's scale factors in both directions.
const maxScaleFactor = 10

// decode returns the value of p in data, which starts at the address first.
func decode(p *plan.Point, data []byte, first int) plan.Sample {
	at := p.Register - first
	if p.Table.Bits() {
		return plan.Sample{Value: data[at/8]>>(at%8)&1 == 1}
	}
	raw := data[2*at : 2*(at+p.Width())]
	if p.Type == "string" {
		return plan.Sample{Value: text(raw, p.Order)}
	}
	bits := packed.Uint(raw, p.Order)
	if p.IsMarkerPattern(bits) {
		return plan.Sample{}
	}
	x := plan.Sample{Value: valueOf(p, bits)}
	if p.ScaleFactor != nil {
		at := int(*p.ScaleFactor) - first
		x.Exponent = int(int16(packed.Uint(data[2*at:2*at+2], p.Order)))
		if x.Exponent == noScaleFactor {
			return plan.Sample{}
		}
		if x.Exponent < -maxScaleFactor || x.Exponent > maxScaleFactor {
			return plan.Sample{Fault: "the scale factor is not from -10 to 10; check the address in scale_factor"}
		}
	}
	if p.Width() > 1 && p.Bit == nil {
		x.Fault = checkOrder(p, raw, x)
	}
	return x
}

// text returns the string in some registers. Its words are always in order.
func text(raw []byte, order string) string {
	var b []byte
	for w := range slices.Chunk(raw, 2) {
		b = binary.BigEndian.AppendUint16(b, uint16(packed.Uint(w, order)))
	}
	return packed.Text(b)
}

// checkOrder returns a fault if x is implausible and another byte order gives a plausible value.
func checkOrder(p *plan.Point, raw []byte, x plan.Sample) string {
	if number, _ := plan.Float(x.Value); math.IsNaN(number) {
		return "" // machines send NaN when they have no value
	}
	_, fault := p.Convert(x.Value, x.Exponent)
	if fault == "" && plausible(x.Value) {
		return ""
	}
	var fits []string
	for _, order := range plan.Orders {
		other := valueOf(p, packed.Uint(raw, order))
		if _, bad := p.Convert(other, x.Exponent); bad == "" && plausible(other) {
			fits = append(fits, order)
		}
	}
	if fits == nil {
		return fault
	}
	return cmp.Or(fault, "the value is implausible") + "; the bytes may be reordered: try order " + strings.Join(fits, " or ")
}

// plausible is false for the huge and tiny numbers that floats in the wrong order give.
func plausible(value any) bool {
	v, _ := plan.Float(value)
	return v == 0 || math.Abs(v) > 1e-20 && math.Abs(v) < 1e20
}

// valueOf returns the bool or the number that the bits of p's registers stand for.
func valueOf(p *plan.Point, bits uint64) any {
	size := 16 * p.Width()
	if p.Bit != nil {
		bits >>= *p.Bit
		size = max(int(p.Bits), 1)
	}
	aligned := bits << (64 - size) // the bits above the value are gone
	switch {
	case p.IsBool():
		return aligned != 0
	case p.Type == "float32":
		return plan.Widen(math.Float32frombits(uint32(bits)))
	case p.Type == "float64":
		return math.Float64frombits(bits)
	case p.Signed():
		return packed.Signed(bits, size)
	}
	return aligned >> (64 - size)
}
