package opcua

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtier"
	"github.com/keepmq/keepmq/internal/edge/plan"
)

// wire joins little-endian numbers, raw bytes and strings with their length.
func wire(parts ...any) (b []byte) {
	for _, part := range parts {
		switch v := part.(type) {
		case string:
			b = append(binary.LittleEndian.AppendUint32(b, uint32(len(v))), v...)
		case int:
			b = binary.LittleEndian.AppendUint32(b, uint32(v))
		default:
			b = require.Value(binary.Append(b, binary.LittleEndian, v))
		}
	}
	return b
}

func encoded(value any) []byte { return require.Value(ua.MustVariant(value).Encode()) }

// structure returns a variant with a structure whose encoding ID is its name in testDictionary.
func structure(name string, body ...any) []byte {
	return wire([]byte{byte(ua.TypeIDExtensionObject), 3, 1, 0}, name, []byte{1}, string(wire(body...)))
}

const testDictionary = "\ufeff" + `<?xml version="1.0" encoding="utf-8"?>
<opc:TypeDictionary xmlns:opc="http://opcfoundation.org/BinarySchema/" xmlns:ua="http://opcfoundation.org/UA/"
    xmlns:tns="urn:plc" xmlns:other="urn:other" TargetNamespace="urn:plc">
  <opc:EnumeratedType Name="Mode" LengthInBits="32"><opc:EnumeratedValue Name="Auto" Value="2"/></opc:EnumeratedType>
  <opc:StructuredType Name="&quot;DB1&quot;.&quot;Motor&quot;">
    <opc:Field Name="Label" TypeName="opc:CharArray"/>
    <opc:Field Name="Amps_Size" TypeName="opc:Int32"/>
    <opc:Field Name="Amps" TypeName="opc:Float" LengthField="Amps_Size"/>
    <opc:Field Name="Mode" TypeName="tns:Mode"/>
  </opc:StructuredType>
  <opc:StructuredType Name="Optional">
    <opc:Field Name="ASpecified" TypeName="opc:Bit"/>
    <opc:Field Name="BSpecified" TypeName="opc:Bit"/>
    <opc:Field Name="Reserved1" TypeName="opc:Bit" Length="30"/>
    <opc:Field Name="A" TypeName="other:Unknown" SwitchField="ASpecified"/>
    <opc:Field Name="B" TypeName="ua:Variant" SwitchField="BSpecified"/>
  </opc:StructuredType>
  <opc:StructuredType Name="Union">
    <opc:Field Name="SwitchField" TypeName="opc:UInt32"/>
    <opc:Field Name="A" TypeName="opc:Byte" SwitchField="SwitchField" SwitchValue="1"/>
    <opc:Field Name="B" TypeName="ua:LocalizedText" SwitchField="SwitchField" SwitchValue="2"/>
  </opc:StructuredType>
  <opc:StructuredType Name="Endless"><opc:Field Name="A" TypeName="tns:Endless"/></opc:StructuredType>
  <opc:StructuredType Name="Empty"/>
  <opc:StructuredType Name="Empties">
    <opc:Field Name="N" TypeName="opc:Int32"/><opc:Field Name="A" TypeName="tns:Empty" LengthField="N"/>
  </opc:StructuredType>
  <opc:StructuredType Name="Packed"><opc:Field Name="A" TypeName="opc:Bit" Length="8"/></opc:StructuredType>
</opc:TypeDictionary>`

func flattenWith(file, variant []byte) ([]plan.Sample, error) {
	d, _ := parseDictionary(file, maxTypeParts)
	f := flattener{namespaces: []string{"", "urn:plc"}, structure: func(encoding *ua.NodeID) (*dataType, error) {
		return d.structure(encoding.StringID(), 0), nil
	}}
	return f.flatten(variant)
}

const motor = `"DB1"."Motor"`

var valueCases = []struct {
	variant []byte
	want    string
	err     error
}{
	{variant: encoded(int8(-1)), want: "=-1"},
	{variant: encoded(uint32(math.MaxUint32)), want: "=4.294967295e+09"},
	{variant: encoded(int64(math.MinInt64 + 1)), want: "=-9223372036854775807"},
	{variant: encoded(float32(0.1)), want: "=0.1"},
	{variant: encoded(""), want: "="},
	{variant: encoded(time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)), want: "=2026-01-02T03:04:05.006Z"},
	{variant: wire(byte(ua.TypeIDDateTime), int64(math.MaxInt64)), want: "="},
	{variant: encoded(ua.NewGUID("72962B91-FA75-4AE6-8D28-B404DC7DAF63")), want: "=72962B91-FA75-4AE6-8D28-B404DC7DAF63"},
	{variant: encoded(ua.NewNumericNodeID(1, 7)), want: "=nsu=urn:plc;i=7"},
	{variant: encoded([]string{}), want: ""},
	{variant: encoded([][][]bool{{{true}, {false}}}), want: "[0][0][0]=true [0][1][0]=false"},
	{variant: encoded([]*ua.Variant{ua.MustVariant([]int16{1}), ua.MustVariant("a")}), want: "[0][0]=1 [1]=a"},
	{variant: structure(motor, "M1", 2, float32(1.5), float32(2), 2), want: ".Label=M1 .Amps[0]=1.5 .Amps[1]=2 .Mode=2"},
	{variant: structure(motor, "M1", -1, 2), want: ".Label=M1 .Mode=2"},
	{variant: structure("Optional", 2, encoded([]int16{5})), want: ".B[0]=5"},
	{variant: structure("Union", 2, byte(2), "hot"), want: ".B=hot"},
	{variant: structure("Union", 0), want: ""},

	{variant: structure(motor, "M1", 0), err: errMismatch},
	{variant: structure(motor, "M1", 0, 2, 2), err: errMismatch},
	{variant: structure(motor, "M1", math.MaxInt32), err: errMismatch},
	{variant: structure("Union", 3), err: errMismatch},
	{variant: structure("Optional", 1, 0), err: errUndescribed},
	{variant: structure("Packed", byte(1)), err: errUndescribed},
	{variant: structure("Absent"), err: errUndescribed},
	{variant: structure("Endless"), err: errTooDeep},
	{variant: structure("Empties", math.MaxInt32), err: errTooManyMembers},
	{variant: bytes.Repeat([]byte{byte(ua.TypeIDVariant)}, 1000), err: errTooDeep},
	{variant: wire(byte(0x80|ua.TypeIDInt32), math.MaxInt32), err: errMalformed},
	{variant: wire(byte(0x80|ua.TypeIDInt32), -2), err: errMalformed},
	{variant: wire(byte(0xC0|ua.TypeIDInt32), 1, 7, 2, 1<<16, 1<<16), err: errMalformed},
}

func TestFlatten(t *testing.T) {
	for _, c := range valueCases {
		samples, err := flattenWith([]byte(testDictionary), c.variant)
		if got := printed(samples); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%.40x gives %q and %v, want %q and %v", c.variant, got, err, c.want, c.err)
		}
	}
}

func TestMatrixInAStructure(t *testing.T) {
	matrix := &dataType{fields: []field{{name: "M", of: &dataType{builtin: ua.TypeIDByte}, dimensions: 2}}}
	f := flattener{structure: func(*ua.NodeID) (*dataType, error) { return matrix, nil }}
	samples, err := f.flatten(structure("", 2, 2, 1, []byte{7, 8}))
	if got := printed(samples); got != ".M[0][0]=7 .M[1][0]=8" {
		t.Error(got, err)
	}
}

func FuzzValue(f *testing.F) {
	for _, c := range valueCases {
		f.Add([]byte(testDictionary), c.variant)
	}
	f.Fuzz(func(t *testing.T, file, variant []byte) {
		samples, _ := flattenWith(file, variant)
		if len(samples) > plan.MaxPoints {
			t.Errorf("%d members", len(samples))
		}
		for _, s := range samples {
			switch s.Value.(type) {
			case nil, bool, string, float64, int64, uint64:
			default:
				t.Errorf("a member is a %T", s.Value)
			}
			if len(s.Member) > maxMemberName {
				t.Errorf("a member is called %q", s.Member)
			}
		}
	})
}

// decodeAll gives bytes to every decoder of answers.
func decodeAll(data []byte) {
	(&reader{rest: data}).endpoints()
	(&reader{rest: data}).message()
	decodeDefinition((&reader{rest: data}).dataValue(0))
	_, _, _ = (&session{}).appendReferences(nil, &reader{rest: data})

	keys := protection{keys: require.Value(noSecurity.asymmetric(""))}
	c := &channel{security: noSecurity, asymmetric: keys, token: token{protection: keys}}
	for in := bytes.NewReader(data); ; {
		chunk, err := readFrame(in)
		if err != nil {
			return
		}
		if _, _, err := c.assemble(frame{data: chunk}); err != nil {
			return
		}
	}
}

func FuzzAnswer(f *testing.F) {
	changes := wire(1, 5, byte(ua.DataValueValue), encoded([]string{"a"}), -1)
	f.Add(wire(1, int64(0), 1, []byte{1, 0, 0x2b, 3, 1}, string(changes)))
	f.Add(require.Value(ua.Encode([]*ua.EndpointDescription{{Server: &ua.ApplicationDescription{ApplicationName: ua.NewLocalizedText("PLC")}}})))
	f.Add(wire(byte(ua.DataValueValue), encoded(ua.NewExtensionObject(&ua.StructureDefinition{
		DefaultEncodingID: standardNode(1), BaseDataType: standardNode(22),
		Fields: []*ua.StructureField{{Name: "A", Description: ua.NewLocalizedText(""), DataType: standardNode(1)}},
	}))))
	f.Add(wire(1, 0, "next", 1, []byte{0, 35, 1, 0x83, 0, 0}, "node", "urn:plc", uint16(1), "name", byte(0), 2, []byte{0, 63}))
	f.Add(wire([]byte("MSGC"), 26, 1, 1, 1, 1, []byte{0, 1}, []byte("MSGF"), 48, 1, 1, 2, 1, make([]byte, 24)))
	f.Fuzz(func(_ *testing.T, data []byte) { decodeAll(data) })
}

func TestClaimedLengthsAllocateNothing(t *testing.T) {
	testtier.Mark(t, testtier.NoRace)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for zeros := range 20 {
		decodeAll(wire(make([]byte, zeros), math.MaxInt32, math.MaxInt32))
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 1<<20 {
		t.Errorf("%d bytes", n)
	}
}

func TestNodeIDs(t *testing.T) {
	namespaces := []string{"http://opcfoundation.org/UA/", "urn:a;b%", "http://plc/a%20b"}
	for _, text := range []string{
		"i=2258", "s=a;b", "nsu=urn:a%3Bb%25;i=70000", `nsu=urn:a%3Bb%25;s="DB1"."x;y"`, "nsu=urn:a%3Bb%25;b=3q0=",
		"nsu=urn:a%3Bb%25;g=02962B91-0A75-0AE6-0D28-0404DC7DAF63", "ns=9;i=1",
	} {
		sent := require.Value(ua.Encode(require.Value(parseNode(text, namespaces))))
		if got := formatNode((&reader{rest: sent}).nodeID(), namespaces); got != text {
			t.Errorf("%s comes back as %s", text, got)
		}
	}
	if node := require.Value(parseNode("nsu=http://plc/a%20b;i=1", namespaces)); node.Namespace() != 2 {
		t.Errorf("a URI as the server has it gives %v", node)
	}
	for _, text := range []string{"ns=70000;i=1", "i=9999999999", "ns=1;g=x", "ns=1;b=!"} {
		if _, err := parseNode(text, namespaces); err == nil || !strings.Contains(err.Error(), "not valid") {
			t.Errorf("%s gives %v", text, err)
		}
	}
}
