package plan

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/keepmq/keepmq/internal/base/require"
)

func modbusList(points string) string {
	return "sources: [{name: s, address: 'modbus://plc', points: [" + points + "]}]"
}

func nodeList(points string) string {
	return "sources: [{name: s, address: 'opc.tcp://plc', security: none, points: [" + points + "]}]"
}

func TestWritableMistakes(t *testing.T) {
	many := ""
	for i := range MaxOutputs + 1 {
		many += fmt.Sprintf("{name: p%d, coil: %[1]d},", i)
	}
	for _, x := range [][2]string{
		{"", "it is empty"},
		{"max_age: 2h", "max_age is 2h0m0s, and must be from 1s to 1h"},
		{"max_age: 30", "line 1: `30` must be a time"},
		{"sources: [{name: s, address: 'mqtt://b', points: [{name: p}]}]", "Modbus device or an OPC UA server"},
		{"sources: [{name: s, address: 'modbus://b', unit: 0, points: [{name: p, coil: 0}]}]", "unit 0 is a broadcast"},
		{"sources: [{name: s, address: 'modbus-rtu://b', unit: 0, points: [{name: p, coil: 0}]}]", "unit is 0"},
		{"sources: [{name: s, address: 'opc.tcp://b', points: [{name: p, node: 'nsu=u;i=1', type: bool}]}]", "fingerprint must be"},
		{modbusList(""), "it has no points"},
		{modbusList(many), "200 writable points"},
		{modbusList("{name: p, coil: 0}, {name: p, coil: 1}"), "two points are called s.p"},
		{modbusList("{name: p, coil: 0}, {name: q, coil: 0}"), "point q: s.p is in the same place"},
		{modbusList("{name: p, holding: 0, type: int32, order: ABCD, min: 0, max: 1}, {name: q, holding: 1, type: int16, min: 0, max: 9}"), "s.p is in the same place"},
		{nodeList("{name: p, node: 'nsu=u;i=1', type: bool}, {name: q, node: 'nsu=u;i=1', type: bool}"), "s.p is in the same place"},
		{modbusList("{name: p, input: 0}"), `line 1: unknown key "input" (known: name, holding, coil,`},
		{modbusList("{name: p, holding: 0, bit: 3}"), `unknown key "bit"`}, // it would overwrite the other bits
		{modbusList("{name: p, holding: 0, coil: 0}"), "exactly one of holding and coil"},
		{modbusList("{name: p, holding: 0, min: 0, max: 1}"), "source s, point p: give its type"},
		{modbusList("{name: p, holding: 0, type: int32, min: 0, max: 1}"), "give the order"},
		{modbusList("{name: p, holding: 65535, type: int32, order: ABCD, min: 0, max: 1}"), "holding is 65535"},
		{modbusList("{name: p, holding: 0, type: int32, order: ABCD, function: 6, min: 0, max: 1}"), "16 for several registers"},
		{modbusList("{name: p, coil: 0, function: 6}"), "5 or 15 for a coil"},
		{modbusList("{name: p, coil: 0, max: 1}"), "only for numbers"},
		{modbusList("{name: p, holding: 0, type: int16, min: 0}"), "give min and max"},
		{modbusList("{name: p, holding: 0, type: int16, min: 0, max: }"), "give min and max"},
		{modbusList("{name: p, holding: 0, type: int16, min: 0, max: .inf}"), `line 1: ".inf" must be a decimal number`},
		{modbusList("{name: p, holding: 0, type: int16, min: 2, max: 1}"), "min is above max"},
		{modbusList("{name: p, holding: 0, type: int16, scale: 0, min: 0, max: 1}"), "scale must not be 0"},
		{modbusList("{name: p, holding: 0, type: uint16, min: -1, max: 1}"), "uint16 cannot hold all of -1 to 1"},
		{modbusList("{name: p, holding: 0, type: int16, scale: 0.1, min: 0, max: 3276.8}"), "int16 cannot hold"},
		{modbusList("{name: p, holding: 0, type: float32, order: ABCD, min: 0, max: 1e39}"), "float32 cannot hold"},
		{nodeList("{name: p, node: 'ns=2;i=1', type: bool}"), "must name its namespace"},
		{nodeList("{name: p, node: 'nsu=u;i=1', min: 0, max: 1}"), "give its type"},
		{nodeList("{name: p, node: 'nsu=u;i=1', type: int8, min: -129, max: 1}"), "int8 cannot hold"},
	} {
		list, err := ParseWritable(x[0])
		if list != nil || err == nil || !strings.Contains(err.Error(), x[1]) {
			t.Errorf("%.120s: got %v, want %q", x[0], err, x[1])
		}
	}
}

func TestWritableAsPeopleSaveIt(t *testing.T) {
	const text = "sources:\r\n\t- name: s\r\n\t  address: modbus://plc\r\n\t  points: [{name: p, holding: 010, type: int16, min: -010, max: 020, unit: °C}]\r\n"
	wide := []byte{0xFF, 0xFE}
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for _, saved := range []string{text, "\ufeff" + text, string(wide)} {
		list, err := ParseWritable(saved)
		require.OK(t, err)
		o := list.Find("s.p")
		lowest, highest := o.Range()
		if got := fmt.Sprintln(o.Place(), lowest, highest, o.Point.Unit); got != "modbus://plc:502 unit 1 holding 10 -10 20 °C\n" {
			t.Error(got)
		}
	}
}

func TestRawValues(t *testing.T) {
	const tenths, float = "type: int16, scale: 0.1, min: -100, max: 100", "type: float32, min: -1e9, max: 1e9"
	for _, x := range [][3]string{
		{tenths, "5.1", "int64 51"}, // in floating point, 5.1 / 0.1 is just below 51
		{tenths, "-100", "int64 -1000"},
		{tenths, "1e2", "int64 1000"},
		{tenths, "-0", "int64 0"},
		{tenths, "100.0000000000000000001", "takes -100 to 100"},
		{tenths, "-5.15", "the nearest values are -5.2 and -5.1"},
		{tenths, "1e-999", "cannot hold"},
		{tenths, "1e999999999", "takes a number"},
		{tenths, "NaN", "takes a number"},
		{tenths, `"5"`, "takes a number"},
		{tenths, "true", "takes a number"},
		{tenths, "null", "takes a number"},
		{"type: uint16, scale: -0.5, offset: 100, min: 0, max: 100", "40", "uint64 120"},
		{"type: int64, min: -9223372036854775808, max: 9007199254740993", "9007199254740993", "int64 9007199254740993"},
		{"type: int64, min: 0, max: 9007199254740995", "9007199254740996", "takes 0 to 9007199254740995"},
		{float, "21.3", "float64 21.3"},
		{float, "16777217", "the nearest value is 16777216"},
		{float, "1e-60", "the nearest value is 0"},
		{"type: float64, min: 0, max: 1", "0.12345678901234567890", "cannot hold"},
		{"type: bool", "false", "bool false"},
		{"type: bool", `"false"`, "takes true or false"},
		{"type: bool", "0", "takes true or false"},
	} {
		list, err := ParseWritable(nodeList("{name: p, node: 'nsu=u;i=1', " + x[0] + "}"))
		require.OK(t, err)
		raw, err := list.Outputs[0].Raw(x[1])
		if err == nil && fmt.Sprintf("%T %[1]v", raw) != x[2] || err != nil && !strings.Contains(err.Error(), x[2]) {
			t.Errorf("%s, %s: got %T %[3]v, %v; want %s", x[0], x[1], raw, err, x[2])
		}
	}
}

// An accepted value is within the range, and is what its raw value stands for.
func FuzzWritable(f *testing.F) {
	f.Add(modbusList("{name: p, holding: 0, type: int16, scale: 0.1, offset: -1, min: -40, max: 90}"), "21.5")
	f.Add(modbusList("{name: p, holding: 0, type: float32, order: CDAB, min: 0, max: 1e30}, {name: q, coil: 1}"), "2.5e10")
	f.Add(nodeList("{name: p, node: 'nsu=u;i=1', type: uint8, min: 0, max: 255}"), "255")
	f.Fuzz(func(t *testing.T, text, value string) {
		list, err := ParseWritable(text)
		if err != nil {
			return
		}
		for _, o := range list.Outputs {
			if o.Source.Modbus() && *o.Source.Unit == 0 {
				t.Errorf("%s is a broadcast", o.Place())
			}
			raw, err := o.Raw(value)
			if err != nil || o.Point.IsBool() {
				continue
			}
			exact := parseDecimal(value)
			if exact.Cmp(o.min) < 0 || exact.Cmp(o.max) > 0 || o.Point.scale(raw, 0).Cmp(exact) != 0 || !o.typeHolds(decimal(raw)) {
				t.Errorf("%s becomes %v", value, raw)
			}
		}
	})
}
