package plan

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// MaxOutputs is how many points a device may list as writable.
const MaxOutputs = 200

// The Modbus functions that write.
const (
	WriteCoil      = 5
	WriteRegister  = 6
	WriteCoils     = 15
	WriteRegisters = 16
)

// nodeTypes are the types of a writable OPC UA node.
var nodeTypes = []string{"bool", "int8", "uint8", "int16", "uint16", "int32", "uint32", "int64", "uint64", "float32", "float64"}

// Writable is a checked list of the points that commands may write to. It is self-contained,
// so that no configuration from the server can change the meaning of a name in it.
type Writable struct {
	MaxAge  time.Duration // of a command, when it is written
	Settle  time.Duration // how long a machine may take to show a new value
	Outputs []Output
}

// Find returns the output with a name, or nil.
func (w *Writable) Find(name string) *Output {
	for i := range w.Outputs {
		if w.Outputs[i].Name == name {
			return &w.Outputs[i]
		}
	}
	return nil
}

// The file has types of its own, so that the keys that only make sense for reading are refused.
type (
	writableFile struct {
		MaxAge  time.Duration    `yaml:"max_age"`
		Settle  time.Duration    `yaml:"settle"`
		Sources []writableSource `yaml:"sources"`
	}

	writableSource struct {
		Name         string          `yaml:"name"`
		Address      string          `yaml:"address"`
		Timeout      time.Duration   `yaml:"timeout"`
		Points       []writablePoint `yaml:"points"`
		Unit         *Int            `yaml:"unit"`
		Order        string          `yaml:"order"`
		Baud         Int             `yaml:"baud"`
		Parity       string          `yaml:"parity"`
		StopBits     Int             `yaml:"stop_bits"`
		ConnectDelay time.Duration   `yaml:"connect_delay"`
		Pause        time.Duration   `yaml:"pause"`
		Username     string          `yaml:"username"`
		PasswordFile string          `yaml:"password_file"`
		OPCUAKeys    `yaml:",inline"`
	}

	writablePoint struct {
		Name     string  `yaml:"name"`
		Holding  *Int    `yaml:"holding"`
		Coil     *Int    `yaml:"coil"`
		Node     string  `yaml:"node"`
		Type     string  `yaml:"type"`
		Min      *bound  `yaml:"min"`
		Max      *bound  `yaml:"max"`
		Scale    *Number `yaml:"scale"`
		Offset   Number  `yaml:"offset"`
		Unit     string  `yaml:"unit"`
		Order    string  `yaml:"order"`
		Function Int     `yaml:"function"`
	}
)

// A bound is min or max with all its digits, which a Number would round.
type bound struct{ exact *big.Rat }

// UnmarshalYAML implements yaml.Unmarshaler.
func (b *bound) UnmarshalYAML(n *yaml.Node) error {
	b.exact = parseDecimal(n.Value)
	if b.exact == nil {
		return mistakeAt(n, "%.20q must be a decimal number such as 21.5", n.Value)
	}
	return nil
}

// ParseWritable reads a list of writable points in YAML. Its error lists the first ten mistakes.
func ParseWritable(text string) (*Writable, error) {
	if len(text) > MaxSize {
		return nil, errs.E(errs.Invalid, "the list of writable points is larger than %d KiB", MaxSize>>10)
	}
	text = Clean(text)
	if err := checkExpansion(text); err != nil {
		return nil, err
	}
	var m mistakes
	var w *Writable
	file := writableFile{MaxAge: 30 * time.Second, Settle: time.Second}
	if m.decode(text, &file, `to allow no writes, write "sources: []"`) {
		w = file.check(&m)
	}
	if err := m.errOf("the list of writable points"); err != nil {
		return nil, err
	}
	return w, nil
}

func (f *writableFile) check(m *mistakes) *Writable {
	within(m, "max_age", f.MaxAge, time.Second, time.Hour)
	within(m, "settle", f.Settle, 0, 30*time.Second)
	w := &Writable{MaxAge: f.MaxAge, Settle: f.Settle}
	for i, given := range f.Sources {
		where := fmt.Sprintf("source %.40s", cmp.Or(given.Name, strconv.Itoa(i+1)))
		m.where = where + ": "
		source := given.check(m)
		if source == nil {
			continue
		}
		for k, point := range given.Points {
			m.where = fmt.Sprintf("%s, point %.70s: ", where, cmp.Or(point.Name, strconv.Itoa(k+1)))
			if len(w.Outputs) == MaxOutputs {
				m.add("a device may have %d writable points", MaxOutputs)
				return w
			}
			point.Order = cmp.Or(point.Order, given.Order)
			output := point.check(m, source)
			if w.Find(output.Name) != nil {
				m.add("two points are called %s", output.Name)
			}
			if other := slices.IndexFunc(w.Outputs, output.overlaps); other >= 0 {
				m.add("%s is in the same place, so a write to one would evade the range of the other; remove one", w.Outputs[other].Name)
			}
			w.Outputs = append(w.Outputs, output)
		}
	}
	return w
}

// check returns nil for a source whose points cannot be checked.
func (x writableSource) check(m *mistakes) *Source {
	s := &Source{
		Name: x.Name, Address: x.Address, Timeout: x.Timeout, Unit: x.Unit, Order: x.Order,
		Baud: x.Baud, Parity: x.Parity, StopBits: x.StopBits, ConnectDelay: x.ConnectDelay, Pause: x.Pause,
		Username: x.Username, PasswordFile: x.PasswordFile, OPCUAKeys: x.OPCUAKeys,
	}
	m.name(s.Name, 36, nil)
	s.check(m)
	switch {
	case s.Protocol == "":
		return nil
	case s.MQTT():
		m.add("address must be that of a Modbus device or an OPC UA server; the agent does not publish to local brokers")
		return nil
	case s.Protocol == OPCUA:
		s.checkFingerprint(m)
	case s.Protocol == ModbusTCP && *s.Unit == 0:
		m.add("unit 0 is a broadcast behind a gateway; give the device's own unit, which is often 1 or 255")
	}
	if len(x.Points) == 0 {
		m.add("it has no points; list them, or remove the source")
	}
	return s
}

func (x writablePoint) check(m *mistakes, s *Source) Output {
	o := Output{Name: s.Name + "." + x.Name, Source: s, Function: int(x.Function)}
	o.Point = Point{Name: x.Name, Holding: x.Holding, Coil: x.Coil, Node: x.Node, Scale: x.Scale, Offset: x.Offset, Unit: x.Unit, Order: x.Order}
	before := m.count()
	if s.Modbus() {
		x.checkRegister(m, &o)
	} else {
		x.checkNode(m, &o)
	}
	if m.count() == before {
		x.checkRange(m, &o)
	}
	return o
}

// checkRegister requires an explicit type and order, because reading back cannot show that they are wrong.
func (x writablePoint) checkRegister(m *mistakes, o *Output) {
	p := &o.Point
	numberTypes := slices.DeleteFunc(slices.Clone(registerTypes), func(t string) bool { return t == "bool" || t == "string" })
	if (x.Holding == nil) == (x.Coil == nil) {
		m.add("give exactly one of holding and coil")
		return
	}
	if x.Holding != nil && !slices.Contains(numberTypes, strings.ToLower(x.Type)) {
		m.add("give its type, one of %s", strings.Join(numberTypes, ", "))
		return
	}
	p.Type = x.Type
	p.check(m, o.Source)
	if p.Width() > 1 && x.Order == "" {
		m.add("give the order of its bytes, one of %s", strings.Join(Orders, ", "))
	}
	functions, allowed := []int{WriteRegister, WriteRegisters}, "6 or 16 for one register"
	if p.Table == Coil {
		functions, allowed = []int{WriteCoil, WriteCoils}, "5 or 15 for a coil"
	} else if p.Width() > 1 {
		functions, allowed = []int{WriteRegisters}, "16 for several registers"
	}
	o.Function = cmp.Or(o.Function, functions[0])
	if !slices.Contains(functions, o.Function) {
		m.add("function is %d, and must be %s", o.Function, allowed)
	}
}

func (x writablePoint) checkNode(m *mistakes, o *Output) {
	o.Point.check(m, o.Source)
	o.Point.Type = strings.ToLower(x.Type)
	if !slices.Contains(nodeTypes, o.Point.Type) {
		m.add("give its type, one of %s", strings.Join(nodeTypes, ", "))
	}
	if !strings.HasPrefix(x.Node, "nsu=") {
		m.add("node must name its namespace, as in nsu=urn:plant;s=Speed, because a new PLC program can change the numbers")
	}
	if x.Function != 0 {
		m.add("function is only for Modbus")
	}
}

func (x writablePoint) checkRange(m *mistakes, o *Output) {
	if o.Point.IsBool() {
		if x.Min != nil || x.Max != nil || o.Point.Numeric() {
			m.add("scale, offset, min and max are only for numbers")
		}
		return
	}
	if x.Min == nil || x.Max == nil || x.Min.exact == nil || x.Max.exact == nil {
		m.add("give min and max, the lowest and the highest value that may be written")
		return
	}
	o.min, o.max = x.Min.exact, x.Max.exact
	if o.min.Cmp(o.max) > 0 {
		m.add("min is above max")
	}
	if !o.typeHolds(o.unscale(o.min)) || !o.typeHolds(o.unscale(o.max)) {
		m.add("the type %s cannot hold all of %s to %s; check type, scale and offset", o.Point.Type, formatExact(o.min), formatExact(o.max))
	}
}

func (m *mistakes) count() int { return len(m.list) + m.more }
