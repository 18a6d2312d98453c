package plan

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/keepmq/keepmq/internal/topic"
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

// ReservedPoints are the fields that mean something else in an event.
var ReservedPoints = []string{"time", "ts", "timestamp", "source"}

// A Point is one value of a source. It becomes the channel SOURCE.POINT in the history.
type Point struct {
	Name     string  `yaml:"name"`
	Scale    *Number `yaml:"scale"`
	Offset   Number  `yaml:"offset"`
	Min      *Number `yaml:"min"`
	Max      *Number `yaml:"max"`
	Deadband *Number `yaml:"deadband"`
	Unit     string  `yaml:"unit"`

	Holding  *Int   `yaml:"holding"`
	Input    *Int   `yaml:"input"`
	Coil     *Int   `yaml:"coil"`
	Discrete *Int   `yaml:"discrete"`
	Type     string `yaml:"type"`
	Order    string `yaml:"order"`
	Bit      *Int   `yaml:"bit"`
	Length   Int    `yaml:"length"`
	Count    Int    `yaml:"count"`
	Table    Table  `yaml:"-"`
	Register int    `yaml:"-"`

	Node string `yaml:"node"`

	Topic string `yaml:"topic"`
	Field string `yaml:"field"`
}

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

// Place says where in its source the point is, as in "holding 12".
func (p *Point) Place() string {
	if p.Table != 0 {
		return fmt.Sprint(p.Table, " ", p.Register)
	}
	return strings.TrimSpace(p.Node + p.Topic + " " + p.Field)
}

// Convert scales a raw number, and says what is wrong with the result, if anything.
func (p *Point) Convert(raw float64) (v float64, fault string) {
	v = p.scaled(raw)
	switch {
	case math.IsNaN(v) || math.Abs(v) > 1e100:
		return v, "the value is NaN, infinite or beyond ±1e100"
	case p.Min != nil && v < float64(*p.Min):
		return v, fmt.Sprintf("the value is below min %v", *p.Min)
	case p.Max != nil && v > float64(*p.Max):
		return v, fmt.Sprintf("the value is above max %v", *p.Max)
	}
	return v, ""
}

func (p *Point) check(m *mistakes, s *Source) {
	m.name(p.Name, 64, ReservedPoints)
	for _, v := range []*Number{p.Scale, &p.Offset, p.Min, p.Max, p.Deadband} {
		if v != nil && (math.IsNaN(float64(*v)) || math.IsInf(float64(*v), 0)) {
			m.add("scale, offset, min, max and deadband must be finite")
		}
	}
	switch {
	case p.Scale != nil && *p.Scale == 0:
		m.add("scale must not be 0")
	case p.Min != nil && p.Max != nil && *p.Min > *p.Max:
		m.add("min is above max")
	case p.Deadband != nil && *p.Deadband < 0:
		m.add("deadband must not be negative")
	case len(p.Unit) > 20 || len(p.Node+p.Topic+p.Field) > 250:
		m.add("unit may have 20 bytes, and node, or topic and field, 250")
	case s.Protocol != OPCUA && p.Node != "":
		m.add("node is only for OPC UA")
	case s.Protocol != MQTT && p.Topic+p.Field != "":
		m.add("topic and field are only for MQTT")
	case !s.Modbus() && (cmp.Or(p.Holding, p.Input, p.Coil, p.Discrete, p.Bit) != nil || p.Type+p.Order != "" || p.Length != 0 || p.Count != 0):
		m.add("registers, type, order, bit, length and count are only for Modbus")
	}
	switch s.Protocol {
	case OPCUA:
		p.checkNode(m)
	case MQTT:
		if _, err := topic.ParseName(p.Topic); err != nil {
			m.add("topic must name one topic, without wildcards")
		}
	default:
		p.checkModbus(m, s)
	}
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
	if p.Table.Bits() || p.Bit != nil {
		m.choice("type", &p.Type, "bool")
	} else {
		m.choice("type", &p.Type, "uint16", "int16", "uint32", "int32", "uint64", "int64", "float32", "float64", "bool", "string")
	}
	if p.Bit != nil && within(m, "bit", *p.Bit, 0, 15) && p.Table.Bits() {
		m.add("bit is only for registers")
	}
	if p.Type == "string" {
		within(m, "length", p.Length, 1, 50)
	} else if p.Length != 0 {
		m.add("length is only for type string")
	}
	if (p.Type == "string" || p.Type == "bool") && (cmp.Or(p.Scale, p.Min, p.Max) != nil || p.Offset != 0) {
		m.add("scale, offset, min and max are only for numbers")
	}
	p.Order = cmp.Or(p.Order, s.Order)
	m.choice("order", &p.Order, Orders...)
	within(m, "count", p.Count, 0, MaxPoints)
	within(m, p.Table.String(), p.Register, 0, 1<<16-p.Width()*int(max(p.Count, 1)))
}
