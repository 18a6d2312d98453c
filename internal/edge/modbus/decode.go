package modbus

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/edge/plan"
)

// decode returns the value of p in data, which starts at the address first.
func decode(p *plan.Point, data []byte, first int) (value any, fault string) {
	at := p.Register - first
	if p.Table.Bits() {
		return data[at/8]>>(at%8)&1 == 1, ""
	}
	raw := data[2*at : 2*(at+p.Width())]
	switch {
	case p.Bit != nil:
		return word(raw, p.Order)>>*p.Bit&1 == 1, ""
	case p.Type == "bool":
		return word(raw, p.Order) != 0, ""
	case p.Type == "string": // its words are always in order
		var b []byte
		for w := range slices.Chunk(raw, 2) {
			b = binary.BigEndian.AppendUint16(b, uint16(word(w, p.Order)))
		}
		text, _, _ := strings.Cut(string(b), "\x00")
		return strings.TrimSpace(text), ""
	}
	v := number(p.Type, word(raw, p.Order))
	if _, fault = p.Convert(v); fault == "" && plausible(v) || p.Width() == 1 {
		return v, fault
	}
	var fits []string
	for _, order := range plan.Orders {
		other := number(p.Type, word(raw, order))
		if _, bad := p.Convert(other); bad == "" && plausible(other) {
			fits = append(fits, order)
		}
	}
	if fits != nil {
		fault = cmp.Or(fault, "the value is implausible") + "; the bytes may be reordered: try order " + strings.Join(fits, " or ")
	}
	return v, fault
}

// plausible is false for the huge and tiny numbers that floats in the wrong order give.
func plausible(v float64) bool { return v == 0 || math.Abs(v) > 1e-20 && math.Abs(v) < 1e20 }

// word joins up to four registers.
func word(raw []byte, order string) (n uint64) {
	for i := range raw {
		switch order {
		case "BADC":
			i ^= 1
		case "CDAB":
			i = (len(raw) - 1 - i) ^ 1
		case "DCBA":
			i = len(raw) - 1 - i
		}
		n = n<<8 | uint64(raw[i])
	}
	return n
}

func number(typ string, n uint64) float64 {
	switch typ {
	case "int16":
		return float64(int16(n))
	case "int32":
		return float64(int32(n))
	case "int64":
		return float64(int64(n))
	case "float32":
		return plan.Widen(math.Float32frombits(uint32(n)))
	case "float64":
		return math.Float64frombits(n)
	}
	return float64(n)
}
