package decoder

import (
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
)

func file(name string) string  { return string(require.Value(os.ReadFile("testdata/" + name))) }
func setIn(name string) string { return base64.StdEncoding.EncodeToString([]byte(file(name))) }

func source(text string) Definition {
	return Definition{Files: map[string]string{"a.proto": `syntax = "proto3"; ` + text}}
}

func tracker() Definition {
	fromWindows := "\uFEFF" + strings.ReplaceAll(file("tracker.proto"), "\n", "\r\n")
	return Definition{Files: map[string]string{"tracker.proto": fromWindows, "common/fix.proto": file("common/fix.proto")}, Message: "Position"}
}

// decodes checks the result for a payload: want is the JSON, or else a part of the reason.
func decodes(t *testing.T, def Definition, preset, payload, want string) {
	t.Helper()
	got, err := require.Value(New(def)).Decode([]byte(payload), preset)
	if err == nil && string(got) != want || err != nil && !strings.Contains(errs.Message(err), want) {
		t.Errorf("%.40q gives %.400s, %v; want %s", payload, got, err, want)
	}
}

func TestProtobuf(t *testing.T) {
	t.Parallel()
	const zeros = `{"speed":0,"odometer_mm":0,"fix":"NONE"`
	for name, c := range map[string][2]string{
		"a real message, ThingsBoard 2119 and 8284": {file("full.bin"),
			`{"time":"2026-01-01T00:00:00.005Z","speed":21.3,"celsius":-7,"odometer_mm":18446744073709551615,"fix":"GPS","battery":80}`},
		"zeros, protobuf 22635 and protobuf-es 762": {file("zeros.bin"), `{"speed":0,"celsius":0,"odometer_mm":0,"fix":"NONE","mains":false}`},
		"only zeros, lorawan-stack 785":             {"", zeros + "}"},
		"newer firmware":                            {file("newer.bin") + "\x78\x01", `{"speed":0,"odometer_mm":0,"fix":9}`},
		"other types": {file("details.bin"), zeros + `,"details":{"raw":"AP8=","names":{"1":"a","2":"b"},"levels":[1.5,"NaN","-Infinity"],` +
			`"offset":-9007199254740993,"idle":1.5,"load":0,"extra":{"k":[true,null]}}}`},
		"another message, ThingsBoard 8023": {"\x78\x01", "none of its fields fits Position"},
		"another type":                      {file("newer.bin") + "\x10\x01", "speed (2) was not sent as float"},
		"cut off":                           {file("full.bin")[:5], "not a whole Protobuf message"},
		"milliseconds":                      {file("millis.bin"), "no valid timestamp"},
		"a map key of two types":            {"\x42\x06\x12\x04\x08\x01\x0a\x00", "Protobuf"},
		"JSON":                              {`{"hello": 1}`, `{"hello": 1}`},
	} {
		t.Run(name, func(t *testing.T) {
			decodes(t, tracker(), "", c[0], c[1])
			decodes(t, Definition{DescriptorSet: setIn("tracker.pb"), Message: ".fleet.Position"}, "", c[0], c[1])
		})
	}
	old := Definition{Files: map[string]string{"a.proto": `message M { required int32 a = 1; optional int32 b = 2 [default = 5]; }`}}
	decodes(t, old, "", "\x08\x00", `{"a":0}`)
	decodes(t, old, "", "\x10\x00", "lacks the required field a")

	options := source(`import "google/protobuf/descriptor.proto"; extend google.protobuf.FieldOptions { int32 max_size = 1010; }
		message M { string s = 1 [(max_size) = 8]; }`)
	decodes(t, options, "", "\x0a\x01x", `{"s":"x"}`)
	options.Encoding = Base64 // ThingsBoard 4723
	decodes(t, options, "", "CgF4\n", `{"s":"x"}`)
}

func TestUnsentTimeIsLeftOut(t *testing.T) {
	t.Parallel()
	def := source(`message M { uint32 ts = 1; uint32 time = 2; uint32 n = 3; }`)
	decodes(t, def, "", "\x10\x07", `{"time":7,"n":0}`)
}

func TestTrialNamesMissingField(t *testing.T) {
	t.Parallel()
	d := require.Value(New(Definition{Layout: "n:u8", Field: "data", Encoding: Hex}))
	got, err := d.Try([]byte(`{"Data":"07"}`), "", 0)
	if err == nil || !strings.Contains(err.Error(), "the field data") {
		t.Errorf("got %s, %v", got, err)
	}
}

func numbered(format string, count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, format, i+2)
	}
	return text.String()
}

func TestPayloadLimits(t *testing.T) {
	t.Parallel()
	var deep []byte
	for range 1000 {
		deep = protowire.AppendBytes([]byte{0x0a}, deep)
	}
	for _, field := range []string{"int32 f%[1]d = %[1]d;", "optional int32 f%[1]d = %[1]d;"} {
		wide := source("message M { repeated M m = 1; " + numbered(field, 500) + "}")
		decodes(t, wide, "", strings.Repeat("\x0a\x00", 1000), "its JSON would have more")
		decodes(t, wide, "", string(deep), "more than 16 levels")
		decodes(t, wide, "", strings.Repeat("\x0b", MaxPayload), "not a whole")
		decodes(t, wide, "", strings.Repeat("x", MaxPayload+1), "at most 65536")
	}
	decodes(t, source("package google.protobuf; message Struct { Struct s = 1; }"), "", "\x0a\x00", `{"s":{}}`)
	decodes(t, source("package google.protobuf; message Timestamp { Timestamp s = 1; }"), "", "\x0a\x00", "not valid")
}

var layoutCases = [][3]string{
	{"celsius:i16be, humidity:u8, battery:u16le", "00e737b80b", `{"celsius":231,"humidity":55,"battery":3000}`},
	// Below zero: lora-serialization 9, aws-iot-core-lorawan 32, ThingsBoard's data-converters 282.
	{"a:i16be, b:i16le, c:i24be, d:i8", "ffcc ccff fffffe 80", `{"a":-52,"b":-52,"c":-2,"d":-128}`},
	{"a:u64be\r\nb:i64le", "ffffffffffffffff 0000000000000080", `{"a":18446744073709551615,"b":-9223372036854775808}`},
	{"a:f32be, b:f32le, c:f32cdab, d:f32badc", "41aa6666 6666aa41 666641aa aa416666", `{"a":21.3,"b":21.3,"c":21.3,"d":21.3}`},
	{"a:f64be, b:f64le, c:f32be", "3ff8000000000000 000000000000f83f 7fc00000", `{"a":1.5,"b":1.5,"c":"NaN"}`},
	{"a:bit, _:bits3, b:sbits12, c:bits2", "8ffe c0", `{"a":true,"b":-2,"c":3}`},
	{"a:bitle, _:bits3le, b:bits12le", "3112", `{"a":true,"b":291}`},
	{"a:text4, skip1, b:textz, c:hex2, d:text", "6f6b00ff 99 2200 0012 303037", `{"a":"ok","b":"\"","c":"0012","d":"007"}`},
	{"a:u16be", "7b7d", `{"a":31613}`},
	// A value is not taken for the kind of message: akenza's device-type-library 304.
	{"byte 0 = 2 => skip1, alarm:u8; byte 0 = 0x01 => skip1, n:u8", "0102", `{"n":2}`},
	{"byte 9 = 1 => a:u8; else => skip", "02", `{}`},
	{"byte 0 = 1 => a:u8", "02", "no layout is for the value of byte 0"},
	{"a:u8, b:u16be", "0102", "its length is 2, and b needs 3"},
	{"a:u8", "0102", "too long"},
	{"a:textz", "41", "too short"},
	{"a:text", "ff", "not a text in UTF-8"},
}

func TestLayouts(t *testing.T) {
	t.Parallel()
	for _, c := range layoutCases {
		decodes(t, Definition{Layout: c[0]}, "", string(require.Value(parseHex(c[1]))), c[2])
	}
}

// Bytes in a text: ThingsBoard 13624, Telegraf 14961.
func TestEnvelopes(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"00fbff", "0x00FBFF\n", "00:fb:ff", "00-FB-FF", "{0x0, 0xfb, 0xff}", `\x00\xfb\xff`} {
		decodes(t, Definition{Layout: "a:hex", Encoding: Hex}, "", text, `{"a":"00fbff"}`)
	}
	for _, text := range []string{"+/8=", "-_8"} {
		decodes(t, Definition{Layout: "a:hex", Encoding: Base64}, "", text, `{"a":"fbff"}`)
	}
	ports := Definition{Layout: "port 1 => a:u8; port 2 and byte 0 = 7 => b:u8"}
	decodes(t, ports, "chirpstack", `{"data":"Bw==","fPort":2}`, `{"data":"Bw==","fPort":2,"object":{"b":7}}`)
	decodes(t, ports, "chirpstack", `{"data":"Bw==","fPort":0}`, `{"data":"Bw==","fPort":0}`)
	decodes(t, ports, "chirpstack", `{"data":"Bw==","fPort":3}`, "on port 3")
	decodes(t, ports, "things-stack", `{"join_accept":{}}`, `{"join_accept":{}}`)
	decodes(t, ports, "things-stack", `{"uplink_message":{"f_port":1,"frm_payload":"Bw=="}}`,
		`{"uplink_message":{"decoded_payload":{"a":7},"f_port":1,"frm_payload":"Bw=="}}`)
	for _, preset := range []string{"", "tasmota"} {
		if require.Value(New(ports)).CheckPreset(preset) == nil {
			t.Errorf("ports are accepted with the preset %q", preset)
		}
	}
	ports.Field, ports.Encoding, ports.PortField = "up.data", Hex, "up.port"
	decodes(t, ports, "", `{"n":9007199254740993,"up":{"data":"07","port":"1"}}`, `{"a":7,"n":9007199254740993,"up":{"port":"1"}}`)
	decodes(t, ports, "", `{"up":{"data":"7"}}`, "up.data: it is not hex")
	decodes(t, ports, "", `{"up":{"data":"07"}}`, "it has no port")
	decodes(t, ports, "", "\x07", "not a JSON object")
}

func TestRefusedDefinitions(t *testing.T) {
	t.Parallel()
	for want, def := range map[string]Definition{
		"give either":         {},
		"name the byte order": {Layout: "a:u16"},
		"write NAME:TYPE":     {Layout: "a:int"},
		"put _:bits5":         {Layout: "a:bits3, b:u8"},
		"another field":       {Layout: "a:u8, a:u8"},
		"takes the rest":      {Layout: "a:text, b:u8"},
		"never chosen":        {Layout: "a:u8; b:u8"},
		"put a semicolon":     {Layout: "port 1 => a:u8\nport 2 => b:u8"},
		"at most 8192":        {Layout: numbered("f%d:u8,", 2000)},
		"hex or base64":       {Layout: "a:u8", Field: "data"},
		"send: A, B":          source("message A {} message B {}"), // ThingsBoard 4860
		"a.proto:2:":          source("message A {\n int32 a; }"),
		"not among the files": source(`import "testdata/common/fix.proto";`), // it is on the disk
		"cycle":               source(`import "a.proto";`),
		"levels of nesting":   source(strings.Repeat("message A { /* } */", 10_000)),
		"dots":                source("option " + strings.Repeat("a.", 10_000) + "a = 1;"),
		"bytes in a name":     source("message " + strings.Repeat("A", 200) + "{}"),
		"public imports":      source(numbered(`import public "%d.proto";`, 11)),
		"declarations":        source(numbered("message M%d {}", maxDeclarations)),
		"a oneof of M":        source("message M { oneof o {" + numbered("bool f%[1]d = %[1]d;", 300) + "}}"),
		"262144 bytes":        source(strings.Repeat(" ", MaxSchema)),
		"lacks the import":    {DescriptorSet: setIn("without-imports.pb")},
		"cannot be read":      {DescriptorSet: setIn("tracker.proto")},
	} {
		if _, err := New(def); errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// yieldsJSON checks that a payload is refused, or becomes JSON.
func yieldsJSON(t *testing.T, def Definition, preset string, payload []byte) {
	t.Helper()
	d, err := New(def)
	if err != nil {
		return
	}
	got, err := d.Decode(payload, preset)
	if err == nil && parseObject(got) == nil || err != nil && errs.CodeOf(err) != errs.Invalid {
		t.Errorf("got %q, %v", got, err)
	}
}

func FuzzLayout(f *testing.F) {
	for _, c := range layoutCases {
		f.Add(c[0], require.Value(parseHex(c[1])))
	}
	f.Add("port 1 => a:u8", []byte(`{"data":"0700","fPort":1}`))
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		yieldsJSON(t, Definition{Layout: text}, "", payload)
		yieldsJSON(t, Definition{Layout: text}, "chirpstack", payload)
		yieldsJSON(t, Definition{Layout: text, Field: "data", Encoding: Hex, PortField: "fPort"}, "", payload)
	})
}

func FuzzProtobuf(f *testing.F) {
	d := require.Value(New(tracker()))
	f.Add([]byte(file("full.bin")))
	f.Add([]byte(file("details.bin")))
	f.Fuzz(func(t *testing.T, payload []byte) { yieldsJSON(t, d.Definition, "", payload) })
}

func FuzzSchema(f *testing.F) {
	f.Add([]byte(file("tracker.pb")), []byte(file("details.bin")))
	f.Add([]byte("message M { repeated M m = 1; map<string, double> n = 2; }"), []byte("\x0a\x00"))
	f.Fuzz(func(t *testing.T, schema, payload []byte) {
		yieldsJSON(t, source(string(schema)), "", payload)
		yieldsJSON(t, Definition{DescriptorSet: base64.StdEncoding.EncodeToString(schema), Message: "Position"}, "", payload)
	})
}
