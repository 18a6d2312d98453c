package plan

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
)

const clean = "sources:\n  - name: a\n    address: modbus://plc\n    points:\n      - {name: p, holding: 10, type: float32, order: CDAB, count: 2}\n"

func TestVariants(t *testing.T) {
	want, err := Parse(clean)
	if err != nil || want.Sources[0].Target != "plc:502" || want.Sources[0].Points[1].Place() != "holding 12" {
		t.Fatalf("%+v, %v", want, err)
	}
	for _, r := range [][2]string{{"sources", "\uFEFFsources"}, {"sources", "---\nsources"}, {"\n", "\r\n"}, {"  ", "\t"}, {"10", "0010"}, {"10", "0x0A"},
		{"CDAB", "cdab"}, {"float", "FLOAT"}, {"modbus", "Modbus"}} {
		if got, err := Parse(strings.ReplaceAll(clean, r[0], r[1])); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v", r, got, err)
		}
	}
}

var wrong = [][3]string{
	{clean, "", "it is empty"},
	{clean, clean + "---\n" + clean, "more than one"},
	{clean, clean + clean[9:], "two sources"},
	{clean, "{" + strings.Repeat("a,", 100) + "}", "too many keys"},
	{clean, "sources: &a [*a]", "levels"},
	{"holding", "register", `line 5: unknown key "register" (known: name,`},
	{"10", "65533", "source a, point p: holding is 65533, and must be from 0 to 65532"},
	{"10", "1.5", "whole number"},
	{"10", "10, coil: 1", "exactly one"},
	{"10", "10, scale: '0,1'", "such as 0.1"},
	{"10", "10, scale: .nan", "finite"},
	{"10", "10, min: 2, max: 1", "min is above max"},
	{"count: 2", "count: 2000000000", "1900 points"},
	{"CDAB", "big", "ABCD, CDAB, BADC, DCBA"},
	{"name: p", "name: time", "uses this name"},
	{"name: a", "name: a/#", "name must be"},
	{"plc", "plc\n    interval: 5", "such as 500ms"},
	{"plc", "plc\n    pause: 1m", "pause is 1m0s, and must be from 0s to 10s"},
	{clean, "sources: [{name: a, address: 'modbus://x', points: [{name: 1.w, coil: 0}]}, {name: a.1, address: 'modbus://x', points: [{name: w, coil: 1}]}]", "source a has the channel a.1.w too"},
	{"plc", "plc\n    baud: 9600", "only for serial"},
	{"modbus://plc", "/dev/watchdog", "address must be"},
	{"modbus://plc", "/dev/serial/../mem", "address must be"},
	{"modbus://plc", "mqtt://plc\n    ca_file: ca.pem", "only for mqtts://"},
	{"modbus://plc", "mqtt://plc\n    time_zone: Mars/Olympus", "time_zone"},
	{"plc", "plc\n    client_id: a", "client_id is only for MQTT"},
	{"modbus://plc", "mqtt://plc\n    client_id: " + strings.Repeat("a", 129), "at most 128 bytes"},
	{clean, "sources: [&a {name: a, address: 'mqtt://x', client_id: c, points: [{name: w, topic: t}]}, {<<: *a, name: b}]", "the client_id of a"},
	{"plc", "plc\n    device: m-17", "TYPE:ID"},
	{"plc", "plc\n    no_value: 0xFFFF", "sunspec or max"},
	{"10", "10, no_value: 0x1FFFFFFFF", "does not fit"},
	{"10", "10, no_value: {a: 1}", "a list of"},
	{"10", "10, bit: 1", "whole number"},
	{"10", "10, bits: 2", "bits needs bit"},
	{"10", "10, scale_factor: 300", "one request"},
	{"10", "10, states: {1: a, 01: b}", "twice"},
	{"10", "10, states: {on: 1}", "whole number"},
	{"10", "10, states: {1: a}, scale: 2", "raw numbers"},
	{"float32", "uint16, bit: 14, bits: 3", "bits is 3, and must be from 1 to 2"},
	{"float32", "uint16, flags: {16: a}", "from 0 to 15"},
	{"float32", "uint16, flags: {0: a, 1: a}", "two points"},
	{clean, "sources: [{name: a, device: 'm:1', address: 'modbus://x', points: [{name: w, coil: 0}]}, {name: b, device: 'm:1', address: 'modbus://x', points: [{name: w, coil: 1}]}]", "source a has the channel m:1/w too"},
	{"modbus://", "mqtts://me:secret@", "must not hold"},
	{"modbus://plc", "mqtts://plc\n    username: u\n    password_file: ../key.pem", "without a path"},
	{"modbus://", "opc.tcp://", "fingerprint must be"},
	{"modbus://plc", "opc.tcp://plc\n    security: none\n    username: u", "need security"},
}

func TestMistakes(t *testing.T) {
	for _, c := range wrong {
		if _, err := Parse(strings.Replace(clean, c[0], c[1], 1)); errs.CodeOf(err) != errs.Invalid || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%q: %v, want %q", c[1], err, c[2])
		}
	}
}

func TestTheManualsExamples(t *testing.T) {
	for _, page := range []string{"edge-sources.md", "modbus.md", "opc-ua.md"} {
		b, err := os.ReadFile("../../../docs/reference/" + page)
		require.OK(t, err)
		for _, rest := range strings.Split(string(b), "```yaml\n")[1:] {
			text, _, _ := strings.Cut(rest, "```")
			if p, err := Parse(text); err != nil || p.Warnings != nil {
				t.Errorf("%s: %v %v", page, err, p.Warnings)
			}
		}
	}
}

func TestBitWithCountWarns(t *testing.T) {
	p, err := Parse(strings.Replace(clean, "type: float32", "bit: 0", 1))
	if err != nil || len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "point p: this reads bit 0 of 2 registers") {
		t.Error(p.Warnings, err)
	}
}

func FuzzPlan(f *testing.F) {
	f.Add(clean)
	for _, c := range wrong {
		f.Add(strings.Replace(clean, c[0], c[1], 1))
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := Parse(text)
		for _, s := range p.Sources {
			for _, x := range s.Points {
				if err == nil && (s.Interval <= 0 || s.Modbus() == (x.Table == 0) || x.Register < 0 || x.Register+x.Width() > 1<<16) {
					t.Errorf("accepted %+v", s)
				}
			}
		}
	})
}
