package plan

import (
	"fmt"
	"math"
	"strings"
)

// MaxUnit is how many bytes a unit may have.
const MaxUnit = 20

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
	Type     string  `yaml:"type"`
	NoValue  Markers `yaml:"no_value"`
	States   Names   `yaml:"states"`

	Holding     *Int   `yaml:"holding"`
	Input       *Int   `yaml:"input"`
	Coil        *Int   `yaml:"coil"`
	Discrete    *Int   `yaml:"discrete"`
	Order       string `yaml:"order"`
	Bit         *Int   `yaml:"bit"`
	Bits        Int    `yaml:"bits"`
	Flags       Names  `yaml:"flags"`
	Length      Int    `yaml:"length"`
	Count       Int    `yaml:"count"`
	ScaleFactor *Int   `yaml:"scale_factor"`
	Table       Table  `yaml:"-"`
	Register    int    `yaml:"-"`

	Node string `yaml:"node"`

	Topic string `yaml:"topic"`
	Field string `yaml:"field"`

	markers markerSet // NoValue, parsed
}

// Place says where in its source the point is, as in "holding 12".
func (p *Point) Place() string {
	if p.Table != 0 {
		return fmt.Sprint(p.Table, " ", p.Register)
	}
	return strings.TrimSpace(p.Node + p.Topic + " " + p.Field)
}

// Numeric reports whether the point has keys that only a number can satisfy.
func (p *Point) Numeric() bool {
	return p.Scale != nil || p.Min != nil || p.Max != nil || p.Offset != 0 || p.ScaleFactor != nil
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
	case len(p.Unit) > MaxUnit || len(p.Node+p.Topic+p.Field) > 250:
		m.add("unit may have 20 bytes, and node, or topic and field, 250")
	case s.Protocol != OPCUA && p.Node != "":
		m.add("node is only for OPC UA")
	case !s.MQTT() && p.Topic+p.Field != "":
		m.add("topic and field are only for MQTT")
	case !s.Modbus() && p.hasModbusKeys():
		m.add("registers, order, bit, bits, flags, length, count and scale_factor are only for Modbus")
	case s.Protocol == OPCUA && p.Type != "":
		m.add("type is not for OPC UA, whose servers state it")
	case p.States != nil && p.Numeric():
		m.add("states names the raw numbers; remove scale, scale_factor, offset, min and max")
	}
	switch {
	case s.Protocol == OPCUA:
		p.checkNode(m)
	case s.MQTT():
		p.checkMQTT(m)
	default:
		p.checkModbus(m, s)
	}
	if (p.Type == "string" || p.IsBool()) && p.Numeric() {
		m.add("scale, scale_factor, offset, min and max are only for numbers")
	}
	if p.Type == "string" && p.States != nil {
		m.add("states is only for numbers and bits")
	}
	p.checkMarkers(m, s)
}
