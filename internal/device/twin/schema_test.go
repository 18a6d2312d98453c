package twin

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestSchemas(t *testing.T) {
	double := `{"definitions":{"a0":{"type":"number"}`
	for i := range 40 {
		double += fmt.Sprintf(`,"a%d":{"allOf":[{"$ref":"#/definitions/a%d"},{"$ref":"#/definitions/a%[2]d"}]}`, i+1, i)
	}
	for text, ok := range map[string]bool{
		`{}`:                            true,
		stateSchema:                     true,
		`{"id":"http://example.com/s"}`: true,
		`{"properties":{"id":{"type":"string"},"$ref":{"type":"string"},"default":{"enum":[{"id":"x"}]}}}`:                  true,
		`{"definitions":{"a/b c":{"type":"number"}},"properties":{"x":{"$ref":"#/definitions/a~1b%20c"}}}`:                  true,
		`{"$schema":"https://json-schema.org/draft/2020-12/schema","properties":{"x":{"prefixItems":[{"type":"number"}]}}}`: true,

		``:                 false,
		`null`:             false,
		`[]`:               false,
		`{"type":"array"}`: false,
		`{"properties":1}`: false,
		`{"$schema":"http://127.0.0.1:1/schema"}`:                           false,
		`{"$ref":"file:///etc/passwd"}`:                                     false,
		`{"properties":{"x":{"$ref":"http://127.0.0.1:1/x"}}}`:              false,
		`{"properties":{"x":{"id":"http://127.0.0.1:1/","type":"number"}}}`: false,
		`{"properties":{"x":{"$ref":"#"}}}`:                                 false, // it contains itself
		`{"properties":{"x":{"pattern":"("}}}`:                              false,
		double + `},"properties":{"x":{"$ref":"#/definitions/a40"}}}`:       false, // 2^40 parts
		`{"a":"` + strings.Repeat("x", maxSchema) + `"}`:                    false,
	} {
		if _, err := compile(text); (err == nil) != ok {
			t.Errorf("%.200s: %v", text, err)
		}
	}
}

func TestSchemaHas(t *testing.T) {
	s, err := compile(`{"properties":{"a":{"type":"object","properties":{"b":{"type":"number"}}},"open":{"properties":{"x":{}},"additionalProperties":{"type":"number"}},"any":{}}}`)
	must(t, err)
	for path, want := range map[string]bool{"a": true, "a.b": true, "a.c": false, "b": false, "open.y": true, "any.thing": true} {
		if got := s.has(strings.Split(path, ".")); got != want {
			t.Errorf("%s: %v", path, got)
		}
	}
}

// FuzzSchema compares any value with any schema. Both are strangers': it ends, and a
// state that is told first fits or has been refused when the schema was activated.
func FuzzSchema(f *testing.F) {
	f.Add(stateSchema, `{"temperature":1,"last":[1,"2"]}`)
	f.Add(eventSchema, `{"t":null}`)
	f.Add(`{"definitions":{"a":{"type":"number"}},"patternProperties":{"^a+$":{"$ref":"#/definitions/a"}},"dependencies":{"a":["b"]}}`, `{"aa":1}`)
	f.Add(`{"properties":{"x":{"uniqueItems":true,"items":{"format":"date-time"}}},"not":{"required":["y"]}}`, `{"x":["2020-01-01T00:00:00Z"]}`)
	f.Fuzz(func(t *testing.T, text, value string) {
		s, err := compile(text)
		if err != nil {
			return
		}
		var v map[string]any
		if json.Unmarshal([]byte(value), &v) != nil || v == nil {
			return
		}
		if err := s.fits(v); err != nil && (err.Error() == "" || len(err.Error()) > 200) {
			t.Fatalf("%q with %q: %v", text, value, err)
		}
		if _, err := json.Marshal(s.initial()); err != nil {
			t.Fatalf("%q begins with %v", text, err)
		}
		s.has([]string{"a", "b"})
	})
}
