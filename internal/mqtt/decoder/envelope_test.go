package decoder

import (
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestCodecsResultIsKept(t *testing.T) {
	d := require.Value(New(Definition{Layout: "port 2 => celsius:i8, volts:u8; port 3 => level:u32be; else => skip"}))
	for uplink, want := range map[string]string{
		`"fPort":40,"object":{"ppm":600}`:             `"object":{"ppm":600}`,
		`"fPort":2,"object":{"ppm":600}`:              `"object":{"ppm":600}`,
		`"fPort":3,"object":{"ppm":600}`:              `"object":{"ppm":600}`,
		`"fPort":2,"object":{"celsius":2.5}`:          `"object":{"celsius":2.5,"volts":88}`,
		`"fPort":2,"object":{"bytes":[2,88]}`:         `"object":{"bytes":[2,88],"celsius":2,"volts":88}`,
		`"fPort":2,"object":{}`:                       `"object":{"celsius":2,"volts":88}`,
		`"fPort":2,"joinServerContext":null`:          `"object":{"celsius":2,"volts":88}`,
		`"fPort":2,"joinServerContext":{"appSKey":1}`: "still encrypted",
	} {
		got, err := d.Decode([]byte(`{"data":"Alg=",`+uplink+"}"), "chirpstack")
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%s: got %s, want %s", uplink, got, want)
		}
	}
	if raw, port, found := d.Inside([]byte(`{"data":"Alg=","fPort":9}`), "chirpstack"); string(raw) != "\x02\x58" || port != 9 || !found {
		t.Errorf("inside are %x on port %d", raw, port)
	}
}

func TestDeclaredTexts(t *testing.T) {
	layout := require.Value(New(Definition{Layout: "firmware:text4, code:hex1, x:f32be"}))
	schema := require.Value(New(Definition{Message: "M", Files: map[string]string{"m.proto": `edition = "2023"; import "google/protobuf/cpp_features.proto";
		message M { string firmware = 1; repeated Part parts = 2; map<string, string> tags = 3; float x = 4; message Part { string code = 1; } }`}}))
	if !layout.IsText("firmware") || !layout.IsText("code") || layout.IsText("x") || layout.IsText("rssi") {
		t.Error("the layout's texts are wrong")
	}
	if !schema.IsText("firmware") || !schema.IsText("parts[1].code") || !schema.IsText("tags.room") || schema.IsText("x") || schema.IsText("parts") {
		t.Error("the schema's texts are wrong")
	}
	_, err := New(Definition{Files: map[string]string{"m.proto": `edition = "2024"; message M { string a = 1; }`}})
	if err == nil || !strings.Contains(err.Error(), "--descriptor-set") {
		t.Errorf("edition 2024: %v", err)
	}
}
