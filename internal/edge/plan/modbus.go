package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Table is one of Modbus' four address spaces. Its value is the function code that reads it.
type Table byte

// The tables.
const (
	Coil Table = iota + 1
	Discrete
	Holding
	Input
)

// Bits reports whether the table holds bits, not registers.
func (t Table) Bits() bool { return t <= Discrete }

// String returns the table's key in a configuration.
func (t Table) String() string { return [...]string{"", "coil", "discrete", "holding", "input"}[t] }

// Orders are the byte orders: big-endian, words swapped, bytes swapped, and both.
var Orders = []string{"ABCD", "CDAB", "BADC", "DCBA"}

// registerTypes are the types of a point in registers. The first is the default.
var registerTypes = []string{"uint16", "int16", "uint32", "int32", "uint64", "int64", "float32", "float64", "bool", "string"}

// Width returns how many registers or bits a Modbus point takes.
func (p *Point) Width() int {
	switch p.Type {
	case "int32", "uint32", "float32":
		return 2
	case "int64", "uint64", "float64":
		return 4
	}
	return max(int(p.Length), 1)
}

// Span returns the addresses that one request must read for a Modbus point, from first
// to before end. They include its scale factor, which can change together with the value.
func (p *Point) Span() (first, end int) {
	first, end = p.Register, p.Register+p.Width()
	if p.ScaleFactor != nil {
		first = min(first, int(*p.ScaleFactor))
		end = max(end, int(*p.ScaleFactor)+1)
	}
	return first, end
}

// IsBool reports whether a Modbus point is true or false.
func (p *Point) IsBool() bool {
	return p.Type == "bool" || p.Bit != nil && p.Bits == 0 || p.Flags != nil
}

// Signed reports whether a Modbus point is a whole number in two's complement.
func (p *Point) Signed() bool { return strings.HasPrefix(p.Type, "int") }

// Float reports whether a Modbus point is a floating-point number.
func (p *Point) Float() bool { return strings.HasPrefix(p.Type, "float") }

func (p *Point) hasModbusKeys() bool {
	return cmp.Or(p.Holding, p.Input, p.Coil, p.Discrete, p.Bit, p.ScaleFactor) != nil ||
		p.Order != "" || p.Bits != 0 || p.Flags != nil || p.Length != 0 || p.Count != 0
}

func (p *Point) checkModbus(m *mistakes, s *Source) {
	given := 0
	for table, at := range []*Int{Coil: p.Coil, Discrete: p.Discrete, Holding: p.Holding, Input: p.Input} {
		if at != nil {
			p.Table, p.Register = Table(table), int(*at)
			given++
		}
	}
	if given != 1 {
		m.add("give exactly one of holding, input, coil and discrete")
		return
	}
	if p.Table.Bits() {
		m.choice("type", &p.Type, "bool")
	} else {
		m.choice("type", &p.Type, registerTypes...)
	}
	if p.Type == "string" {
		within(m, "length", p.Length, 1, 50)
	} else if p.Length != 0 {
		m.add("length is only for type string")
	}
	p.Order = cmp.Or(p.Order, s.Order)
	m.choice("order", &p.Order, Orders...)
	within(m, "count", p.Count, 0, MaxPoints)
	within(m, p.Table.String(), p.Register, 0, 1<<16-p.Width()*int(max(p.Count, 1)))
	p.checkBits(m)
	p.checkScaleFactor(m, s)
}

func (p *Point) checkBits(m *mistakes) {
	size := Int(16 * p.Width())
	switch {
	case p.Bit == nil && p.Bits != 0:
		m.add("bits needs bit, the lowest of them")
	case p.Bit == nil && p.Flags == nil:
	case p.Table.Bits():
		m.add("bit and flags are only for registers")
	case p.Float() || p.Type == "string" || p.Type == "bool" && p.Bits != 0:
		m.add("bit, bits and flags need the type of a whole number, such as uint16")
	case p.Flags != nil && (p.Bit != nil || p.States != nil):
		m.add("flags names the bits itself; remove bit and states")
	case p.Flags != nil:
		for _, bit := range slices.Sorted(maps.Keys(p.Flags)) {
			within(m, "the bit of a flag", bit, 0, int64(size)-1)
			m.name(p.Flags[bit], 64, nil)
		}
	case !within(m, "bit", *p.Bit, 0, size-1):
	case p.Bits != 0:
		within(m, "bits", p.Bits, 1, size-*p.Bit)
	case p.Count > 1:
		m.warn("this reads bit %d of %d registers; for several bits of one register, use flags or bits", *p.Bit, p.Count)
	}
}

func (p *Point) checkScaleFactor(m *mistakes, s *Source) {
	if p.ScaleFactor == nil || !within(m, "scale_factor", *p.ScaleFactor, 0, 1<<16-1) {
		return
	}
	first, end := p.Span()
	rowEnd := p.Register + p.Width()*int(max(p.Count, 1))
	if factor := int(*p.ScaleFactor); factor >= p.Register && factor < rowEnd {
		m.add("scale_factor must be the address of another register")
	}
	if span := max(end, rowEnd) - first; span > int(s.MaxBlock) {
		m.add("a value and its scale_factor are read in one request, of at most %d registers (max_block), and these span %d", s.MaxBlock, span)
	}
}

// expand returns the points that p stands for: one for each of its count, and for each flag.
func (p *Point) expand() []Point {
	var all []Point
	for k := range int(max(p.Count, 1)) {
		q := *p
		if p.Count > 0 {
			q.Name = fmt.Sprintf("%s_%d", p.Name, k)
			q.Register = p.Register + k*p.Width()
		}
		if p.Flags == nil {
			all = append(all, q)
		}
		for _, bit := range slices.Sorted(maps.Keys(p.Flags)) {
			flag := q
			flag.Name = q.Name + "." + p.Flags[bit]
			flag.Bit, flag.Flags = new(Int(bit)), nil
			all = append(all, flag)
		}
	}
	return all
}
