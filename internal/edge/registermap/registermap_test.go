package registermap

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

const meter = "modbus://192.0.2.10"

// pointsOf returns the lines of a result that hold its points.
func pointsOf(r Result) string {
	_, points, _ := strings.Cut(r.Text, "points:\n")
	return strings.TrimSpace(strings.ReplaceAll(points, "      ", ""))
}

var maps = []struct {
	name, file string
	options    Options
	want       string
}{
	{"counted like 40001", "Address,Name,Data Type,Scale,Unit\n30001,Phase 1 volts,Float,,V\n40011,Energy,U32,0.01,kWh\n1,Relay,,,\n10003,Door,,,\n400002,Far,S16,1,\n",
		Options{Numbering: "40001"},
		`- {name: Phase_1_volts, input: 0, type: float32, unit: V}
- {name: Energy, holding: 10, type: uint32, scale: 0.01, unit: kWh}
- {name: Relay, coil: 0}
- {name: Door, discrete: 2}
- {name: Far, holding: 1, type: int16}`},
	{"a gain divides", "No.,Signal Name,Read/Write,Type,Unit,Gain,Address,Quantity\n1,Model,RO,STR,N/A,1,30000,15\n2,Active power,RO,I32,kW,1000,32080,2\n3,Start,WO,U16,N/A,1,40200,1\n",
		Options{Numbering: "0"},
		`- {name: Model, holding: 30000, type: string, length: 15}
- {name: Active_power, holding: 32080, type: int32, scale: 0.001, unit: kW}
# Left out: line 4, Start: it can only be written`},
	{"factors in the units, and ranges", "Name\tAddress\tData type\tUnit\nYield\t5004~5005\tU32\t0.1kWh\nSpeed\t5006\tU16\t1/min\nReserved\t5007-5010\t\t\n",
		Options{Numbering: "1", Table: "input"},
		`- {name: Yield, input: 5003, type: uint32, scale: 0.1, unit: kWh}
- {name: Speed, input: 5005, unit: "1/min"}
# Left out: line 4, Reserved: it is reserved`},
	{"SunSpec", "Start,Size,Name,Description,Type,Units,Scale factor\n40084,1,W,AC power,int16,W,W_SF\n40085,1,W_SF,,sunssf,,\n40086,1,Hz,,uint16,Hz,Hz_SF\n",
		Options{Numbering: "1"},
		`- {name: W, holding: 40083, type: int16, scale_factor: 40084, unit: W}  # AC power
# Left out: line 4, Hz: the factor "Hz_SF" is neither a number nor the name of exactly one row`},
	{"German Excel, with a title and sections", "Wärmepumpe XY;;;;\n;;;;\nAdresse;Bezeichnung;Datentyp;Faktor;Einheit\nFühler;;;;\n0;Außen;INT;0,1;°C\n1;Außen;INT;1.000;°C\n2;time;UINT;;\nAdresse;Bezeichnung;Datentyp;Faktor;Einheit\n3;温度;WORD;;\n",
		Options{},
		`- {name: Aussen, holding: 0, type: int16, scale: 0.1, unit: "°C"}
# Left out: line 6, Außen: the factor "1.000" can be read in two ways; write it without a thousands separator, or with another decimal place
- {name: time_2, holding: 2}
- {name: holding_3, holding: 3}`},
	{"hexadecimal, with function codes", "\"Address\n(hex)\",Function code,Parameter,Length (bytes),Format\n0010,04,Amps,4,float\n00 1A,03/06/16,Mode,2,uint\n0x20,0x04,Total,8,int\n30,06,Reset,2,uint\n",
		Options{},
		`- {name: Amps, input: 16, type: float32}
- {name: Mode, holding: 26}
- {name: Total, input: 32, type: int64}
# Left out: line 6, Reset: "06" names no table that can be read; write holding, input, coil or discrete`},
	{"bits, states and offsets", "Register,Tag,Type,Bit,States,Offset,Byte order\n40001.3,Alarm,BOOL,,,,\n40002,Mode,,4-6,0=Off; 1=Auto run,,\n40003.0,Celsius,,,,-40,\n\"40,004\",Flow,REAL,,,,cdab\n",
		Options{Numbering: "40001"},
		`- {name: Alarm, holding: 0, bit: 3}
- {name: Mode, holding: 1, bit: 4, bits: 3, states: {0: Off, 1: "Auto run"}}
- {name: Celsius, holding: 2, offset: -40}
- {name: Flow, holding: 3, type: float32, order: cdab}`},
	{"powers of ten", "Address,Name,SF\n0,Tempe\u0301rature,-1\n1,b,0\n２,c,2\n3,d,0.5\n",
		Options{Scale: "power"},
		`- {name: Temperature, holding: 0, scale: 0.1}
- {name: b, holding: 1}
- {name: c, holding: 2, scale: 100}
# Left out: line 5, d: the factor "0.5" is not a power of ten such as -2`},
	{"decimal places", "ADR (DEC);Description/Number code;CNT (WORD);Type;Format\n30783;Volts;2;U32;FIX2\n30953;Heat;2;S32;TEMP\n30201;State;2;U32;ENUM\n",
		Options{Numbering: "0"},
		`- {name: Volts, holding: 30783, type: uint32, scale: 0.01}
- {name: Heat, holding: 30953, type: int32, scale: 0.1}
- {name: State, holding: 30201, type: uint32}`},
	{"hexadecimal without a sign, and factors in texts", "Address,Name,Decimals,Unit\n0010,a,2,\n001A,b,,\n0020,Heat (x10),,\n0021,Amps,,A/100\n0022,Max 10,,m/s\n",
		Options{},
		`- {name: a, holding: 16, scale: 0.01}
- {name: b, holding: 26}
# Left out: line 4, Heat (x10): its name or unit seems to hold a factor; put that into a column "Scale", or 1 if there is none
# Left out: line 5, Amps: its name or unit seems to hold a factor; put that into a column "Scale", or 1 if there is none
- {name: Max_10, holding: 34, unit: "m/s"}`},
	{"addresses that a spreadsheet took for fractions", "Register;Name;Type\n40.001;A;U16\n40.01;B;U16\n",
		Options{Numbering: "40001"},
		`- {name: A, holding: 0}
# Left out: line 3, B: its address has a fraction, but it is no bit of a register; check whether the spreadsheet has changed it`},
	{"rows in doubt", "Address,Name,Type,Size,Scale\n0,a,,,1/10\n1,b,,2,\n3,c,u16,2,\n5,d,bcd,,\n6,e,,,ten\n7,f,,,0,1\n70000,g,,,\n8,\"h}\n  - name: x\",,,\n",
		Options{},
		`- {name: a, holding: 0, scale: 0.1}
# Left out: line 3, b: it has 2 registers and no type; add one, such as uint32 or float32
# Left out: line 4, c: its size is 2 registers, and uint16 has 1; if the sizes are bytes, call their column "Bytes"
# Left out: line 5, d: the type "bcd" is not known; write one such as uint16, int32 or float32
# Left out: line 6, e: the factor "ten" is neither a number nor the name of exactly one row
# Left out: line 7, f: it has more cells than the header; put quotes around a cell that contains ','
# Left out: line 8, g: holding is 70000, and must be from 0 to 65535
- {name: h_name_x, holding: 8}`},
}

func TestImport(t *testing.T) {
	for _, c := range maps {
		c.options.Address = meter
		r, err := Import([]byte(c.file), c.options)
		if err != nil || pointsOf(r) != c.want {
			t.Errorf("%s: %v\n%s\nwant:\n%s", c.name, err, pointsOf(r), c.want)
		}
		if r.LeftOut != strings.Count(c.want, "# Left out") || r.Points != strings.Count(c.want, "- {") {
			t.Errorf("%s: counted %d points and %d rows left out", c.name, r.Points, r.LeftOut)
		}
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const clean = "Address,Name,Type,Scale,Unit\n0,Flow,int16,0.5,°C\n1,Level,uint32,10,m\n"
	wide := []byte{0xFF, 0xFE}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(clean, ",", "\t"))) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	want, err := Import([]byte(clean), Options{Address: meter})
	require.OK(t, err)
	for name, file := range map[string]string{
		"byte order mark": "\uFEFF" + clean,
		"CRLF":            strings.ReplaceAll(clean, "\n", "\r\n"),
		"UTF-16":          string(wide),
		"Windows-1252":    strings.ReplaceAll(clean, "°", "\xb0"),
		"semicolons":      "sep=;\n" + strings.NewReplacer(",", ";", ".", ",").Replace(clean),
		"empty columns":   strings.ReplaceAll(clean, "\n", ",,\n") + ",,,,,,\n",
		"blanks":          strings.ReplaceAll(clean, ",", " , "),
		"capitals":        strings.NewReplacer("Address", "ADDRESS", "int", "INT").Replace(clean),
	} {
		got, err := Import([]byte(file), Options{Address: meter})
		if err != nil || got.Text != want.Text {
			t.Errorf("%s: %v\n%s", name, err, got.Text)
		}
	}
}

func TestRefusals(t *testing.T) {
	var long strings.Builder
	for i := range plan.MaxPoints + 1 {
		fmt.Fprintf(&long, "%d,p%[1]d\n", i)
	}
	for _, c := range []struct {
		file    string
		options Options
		want    string
	}{
		{"Address,Name\n30775,W\n", Options{}, "With 0, the agent reads address 30775; with 1, address 30774; with 40001, as most manuals count, input 774"},
		{"Address,Name\n3000,A\n", Options{}, "choose a numbering"},
		{"Address,Offset,Name\n40001,0,a\n40002,1,b\n", Options{Numbering: "40001"}, `"Value offset"`},
		{"Address,Name,Scale\n0,a,2\n1,b,-1\n", Options{}, "line 3 has the factor -1; set scale to power"},
		{"Address,Name,Scalefactor\n0,a,10\n1,b,100\n2,c,0.1\n", Options{}, "set scale to divide if"},
		{"Address,Name,Gain\n0,a,0.1\n", Options{}, "set scale to divide if"},
		{"Address,Name,Scale,Scaled High\n0,a,1,100\n", Options{}, `the column "Scaled High" may change the values`},
		{"Address,Name\n0,a\n", Options{Numbering: "2"}, "numbering must be"},
		{"Address,Name\n0,a\n", Options{Table: "x"}, "table must be"},
		{"Address,Name\n0,a\n", Options{Scale: "x"}, "scale must be"},
		{"Address,Name\n0,a\n", Options{Unit: "300"}, "unit is 300"},
		{"Address,Name\n0,a\n", Options{Order: "x\nbaud: 1"}, "must be one of ABCD"},
		{"Address,Name\n0,\"a\n", Options{}, "line 2"},
		{"Address,Name\n", Options{}, "none below the header"},
		{"Address,Name\nx,a\n", Options{}, `"x" is not an address`},
		{"a,b\n1,2\n", Options{}, "no header"},
		{"PK\x03\x04\x00", Options{}, "CSV UTF-8"},
		{"Address,Name\n" + long.String(), Options{}, "may have 1900"},
		{strings.Repeat("a", MaxSize+1), Options{}, "larger than 1 MiB"},
	} {
		c.options.Address = meter
		_, err := Import([]byte(c.file), c.options)
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.40q: %v, want %q", c.file, err, c.want)
		}
	}
}

// Whatever the cells hold, the result is one source with as many points as were counted.
func FuzzRegisterMap(f *testing.F) {
	for _, c := range maps {
		f.Add([]byte(c.file), c.options.Numbering)
	}
	f.Fuzz(func(t *testing.T, file []byte, numbering string) {
		r, err := Import(file, Options{Address: meter, Numbering: numbering})
		if err != nil {
			if errs.CodeOf(err) != errs.Invalid {
				t.Error(err)
			}
			return
		}
		p, err := plan.Parse(r.Text)
		if err != nil || len(p.Sources) != 1 || len(p.Sources[0].Points) != r.Points {
			t.Errorf("%v in\n%s", err, r.Text)
		}
	})
}
