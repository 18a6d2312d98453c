package template

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"go.yaml.in/yaml/v3"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

const meter = `# Meters
variables:
  host:   # each device has its own
  unit: 1
# What is read; ${unit} is rarely another.
sources:
  - name: ${device.id}
    address: modbus://${host}:502
    unit: ${ unit }
    points:
      - {name: volts, holding: ${register}, unit: '$${${device.type}}'}
`

func render(text string, values map[string]string) (string, error) {
	t, err := Parse(text)
	if err != nil {
		return "", err
	}
	return t.Render(Device{Type: "meter", ID: "m-1", Values: values})
}

func TestRender(t *testing.T) {
	const want = `# Meters
# What is read; ${unit} is rarely another.
sources:
  - name: m-1
    address: "modbus://10.0.0.7:502"
    unit: 1
    points:
      - {name: volts, holding: 010, unit: '${meter}'}
`
	for _, text := range []string{meter, "\uFEFF" + strings.ReplaceAll(meter, "\n", "\r\n")} {
		got, err := render(text, map[string]string{"host": "10.0.0.7", "register": "010"})
		if got != want || err != nil {
			t.Errorf("got %v:\n%s", err, got)
		}
	}
}

func TestTextStaysText(t *testing.T) {
	for _, value := range []string{"1.10", "007", "null", "~", "true", "no", "1e3", "2026-01-01", "°C", "${u}", ""} {
		text, err := render("sources: [{name: s, address: 'modbus://h', points: [{name: p, holding: 0, unit: ${u}}]}]", map[string]string{"u": value})
		require.OK(t, err)
		p, _ := plan.Parse(text)
		if got := p.Sources[0].Points[0].Unit; got != value {
			t.Errorf("%q became %q", value, got)
		}
	}
}

func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		meter: "no value for host, register",
		"variables:\n  a: x\n  b: y\nhost: ${a}\ntrial: ${b}": "line 4: `x` must be true or false | line 5: ",
		"variables: {hots: a}\nbacklog: ${host}":              "hots has a default, but ${hots} is used nowhere",
		"variables: {a: [1]}\nsources: ${a}":                  "must be one value",
		"variables: {a: '[]'}\nsources: ${a}":                 "must be a list",
		"variables: {a: 1, a: 2}\ntrial: ${a}":                "two defaults",
		"variables: {a: ${b}}\ntrial: ${a}":                   "without variables",
		"{variables: {a: 1}, trial: ${a}}":                    "a line of its own",
		"${key}: 1":                                           "only in values",
		"trial: ${a:-1s}":                                     "is no variable",
		"trial: ${device.metadata}":                           "is no variable",
		"backlog: |\n  ${a}":                                  "on one line",
		"backlog: a\n  ${a}":                                  "on one line",
		"sources: []\nvariables:\n---\nhost: false":           "more than one YAML document",
		"${all}": "keys with values",
		"":       "it is empty",
	} {
		if _, err := render(text, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// Whatever a value is, each kind of place gets exactly that text, and nothing else changes.
func FuzzValue(f *testing.F) {
	awkward := []string{
		"a, b: c", "}", "]", `"`, "'", `\`, "- a", "-", "#", "a #b", "*x", "&x", "!!binary", "|", "? ", "<<", "---",
		" a ", "\u00a0", "a:", "null",
	}
	for _, value := range awkward {
		f.Add(value)
	}
	template, err := Parse("a: ${v}\nb: {c: ${v}, d: ['${v}', \"${v}\", ${v}]}\ne:\n- ${v}\n- x${v}${v} # ${v}\n")
	require.OK(f, err)
	type shape struct {
		A string
		B struct {
			C string
			D []string
		}
		E []string
	}
	f.Fuzz(func(t *testing.T, v string) {
		if CheckVariable("v", v) != nil {
			return
		}
		fills, err := template.Fill(Device{Values: map[string]string{"v": v}})
		require.OK(t, err)
		want := shape{A: v, E: []string{v, "x" + v + v}}
		want.B.C, want.B.D = v, []string{v, v, v}
		var got shape
		d := yaml.NewDecoder(strings.NewReader(Expand(template.Skeleton(), fills)))
		d.KnownFields(true)
		if err := d.Decode(&got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q gave %q: %v", v, got, err)
		}
	})
}

func FuzzTemplate(f *testing.F) {
	f.Add(meter)
	f.Add(`a: "\uE000000000\uE001" # ${c}`)
	f.Add("a: &x {b: !!str ${c}}\nd: *x\ne: \"\\uE0000\\uE001\"\nvariables:")
	f.Fuzz(func(t *testing.T, text string) {
		got, _ := render(text, map[string]string{"host": "h", "register": "1", "c": "}"})
		if strings.Contains(got, markerStart) {
			t.Errorf("a marker is left in %q", got)
		}
	})
}

func TestSheetsAsTheyAreSaved(t *testing.T) {
	want := []Row{
		{Device: "meter:007", Values: map[string]string{"host": "10.0.0.7", "unit": "°C"}},
		{Device: "meter:8", Values: map[string]string{"host": "a,b;c"}, Unset: []string{"unit"}},
	}
	const semicolons = "Device ID;Type;host;unit;\r\n007;meter;10.0.0.7;°C;\r\n;;;;\r\n8;meter;\"a,b;c\";;\r\n"
	wide := []byte{0xFF, 0xFE}
	for _, c := range utf16.Encode([]rune("device\thost\tunit\r\nmeter:007\t10.0.0.7\t°C\r\nmeter:8\ta,b;c\t\r\n")) {
		wide = append(wide, byte(c), byte(c>>8))
	}
	for _, file := range []string{
		"device, host, unit\nmeter:007, 10.0.0.7, °C\nmeter:8,\"a,b;c\",",
		"\uFEFFsep=;\r\n" + semicolons,
		"Hall 2\r\n" + strings.ReplaceAll(semicolons, "°", "\xB0"),
		string(wide),
	} {
		if got, err := ReadSheet([]byte(file)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q gave %v, %v", file, got, err)
		}
	}
	for file, want := range map[string]string{
		"host,unit\na,1":        "no header",
		"id,IP address\na,1":    `line 1: "IP address" is no name`,
		"id,a,a\nx,1,2":         "two columns",
		"id,a\nx,1\nx,2":        `line 3: "x" is already in line 2`,
		"id,a\nx,0,1":           "line 2: \"1\" is in a column without a title",
		"id,a\nx,3.56938E+14":   "rounded",
		"id,a\nx,\"one\ntwo\"":  "one line",
		"id,a\n,1":              "the device is missing",
		"id,a\nx,\"open\ny,1\n": "line 2",
		"id,a\n":                "no devices",
	} {
		if _, err := ReadSheet([]byte(file)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}

func FuzzSheet(f *testing.F) {
	f.Add([]byte("id;type;a\nx;t;'=1\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		rows, _ := ReadSheet(file)
		for _, row := range rows {
			for name, value := range row.Values {
				if err := CheckVariable(name, value); err != nil {
					t.Error(err)
				}
			}
		}
	})
}

func TestVariableInAnotherCaseIsRefused(t *testing.T) {
	template, err := Parse("variables:\n  order: in-order\nbacklog: ${order}\n")
	require.OK(t, err)
	_, err = template.Render(Device{Values: map[string]string{"Order": "live-first"}})
	if err == nil || !strings.Contains(err.Error(), "it has the variable Order, and the template uses order") {
		t.Error(err)
	}
}
