package eventschema

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/mqtt/topic"
)

const thermometer = `{"$id": "https://example.com/t", "type": "object", "required": ["celsius"], "additionalProperties": false,
	"properties": {"celsius": {"$ref": "#/$defs/celsius"}, "id": {"pattern": "^[a-z]+$"}, "mode": {"anyOf": [{"const": 1}, {"const": 2}]},
		"log": {"items": {"type": "integer"}}},
	"$defs": {"celsius": {"type": "number", "minimum": -40.5, "maximum": 125, "multipleOf": 0.1}}}`

func TestReasons(t *testing.T) {
	s, err := compile(thermometer)
	require.OK(t, err)
	for payload, want := range map[string]string{
		`{"celsius": 21.3, "log": [1.0]}`:   "",
		`{}`:                                "it lacks celsius",
		`21`:                                "it must be of the type object, not number",
		`{"celsius": "private"}`:            "/celsius must be of the type number, not string",
		`{"celsius": 126, "id": "PRIVATE"}`: "/celsius must be at most 125",
		`{"celsius": -41}`:                  "/celsius must be at least -40.5",
		`{"celsius": 1, "id": "PRIVATE"}`:   `/id breaks the rule "pattern"`,
		`{"celsius": 1, "mode": 3}`:         `/mode breaks the rule "anyOf"`,
		`{"celsius": 1, "log": [1, 1.5]}`:   "/log/1 must be of the type integer, not number",
		`{"celsius": 1, "z": 1, "a\n": 1}`:  "it must not have a?",
		`{"celsius": 1e999999999}`:          "it has a number that is too large",
		`{"celsius": 1} {}`:                 "it is not JSON at byte 16",
		"":                                  "it is not JSON at byte 0",
		"\"\xff\"":                          "it is not JSON in UTF-8",
	} {
		if got := findProblem(s, []byte(payload)); got != want {
			t.Errorf("%s: got %q, want %q", payload, got, want)
		}
	}
}

func TestWorkIsBounded(t *testing.T) {
	heavy := `{"items": {"allOf": [` + strings.Repeat(`{"minLength": 1},`, 1000) + `{}]}}`
	for _, c := range []struct{ schema, payload, want string }{
		{`{}`, `"` + strings.Repeat("x", maxEvent) + `"`, "at most 262144 can be checked"},
		{`{}`, strings.Repeat("[", 100_000), "not JSON"},
		{heavy, "[" + strings.Repeat("1,", 1000) + "1]", "too many for a schema"},
		{heavy, `["` + strings.Repeat("x", 100_000) + `"]`, "too many for a schema"},
		{`{"pattern": "(a|b){1000}c"}`, `"` + strings.Repeat("a", 200_000) + `"`, "too long for the patterns"},
	} {
		s, err := compile(c.schema)
		require.OK(t, err)
		if got := findProblem(s, []byte(c.payload)); !strings.Contains(got, c.want) {
			t.Errorf("%.40s: got %q, want %q", c.schema, got, c.want)
		}
	}
}

func TestCheck(t *testing.T) {
	doubling := `"d0": {}`
	for i := 1; i < 40; i++ {
		doubling += fmt.Sprintf(`, "d%d": {"allOf": [{"$ref": "#/$defs/d%[2]d"}, {"$ref": "#/$defs/d%[2]d"}]}`, i, i-1)
	}
	for text, want := range map[string]string{
		`{"$schema": "http://json-schema.org/draft-07/schema#", "type": "number"}`: "",
		"{\n\"type\": \"object\",\n}": "not JSON in line 3",
		"":                            "not JSON in line 1",
		`[]`:                          "a JSON object",
		`{"type": "float"}`:           "the schema is invalid",
		`{"$ref": "https://schemas.invalid/a.json"}`:                         "$ref must be #/",
		`{"$ref": "other.json"}`:                                             "$ref must be #/",
		`{"$schema": "https://schemas.invalid/meta"}`:                        "another document",
		`{"items": {"$ref": "#"}}`:                                           "contains itself",
		`{"$ref": "#/$defs/d39", "$defs": {` + doubling + `}}`:               "more than 2000 parts",
		`{"$ref": "#/$defs/a/not", "$defs": {"a": {"$id": "a", "not": {}}}}`: "only its top",
		`{"title": "` + strings.Repeat("x", MaxText) + `"}`:                  "at most 32768 bytes",
	} {
		err := Definition{Text: text}.Check()
		if want == "" && err != nil || want != "" && (errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), want)) {
			t.Errorf("%.60s: got %v, want %q", text, err, want)
		}
	}
	if (Definition{Text: "{}", Events: []string{"+"}}).Check() == nil {
		t.Error("a wildcard passes for the name of an event")
	}
}

func TestSetFindsEvents(t *testing.T) {
	own, err := mapping.NewTable(map[string]*mapping.Mapping{
		"meter": {Events: []string{"site/{device}/{event}"}, Commands: []string{"cmd/{device}/{command}"}, Ignore: []string{"site/+/debug"}},
		"pump":  {Events: []string{"pumps/{device}/{event}"}},
		"other": {Events: []string{"other/{device}"}},
	})
	require.OK(t, err)
	types := map[string]Definition{"meter": {Text: thermometer}, "pump": {Text: thermometer, Events: []string{"status"}}}
	for table, cases := range map[*mapping.Table]map[string]string{
		own: {
			"site/1/data": "meter", "site/no id/data": "meter", "site/1/debug": "", "cmd/1/stop": "",
			"other/1": "", "pumps/1/status": "pump", "pumps/1/log": "",
		},
		mapping.Watson: {
			"iot-2/type/meter/id/1/evt/a/fmt/bin": "meter", "iot-2/type/meter/id/1/cmd/a/fmt/json": "",
			"iot-2/type/pump/id/1/evt/status/fmt/json": "pump", "iot-2/type/pump/id/1/evt/log/fmt/json": "",
		},
	} {
		set, err := NewSet(NewSpec(types, table))
		require.OK(t, err)
		for text, want := range cases {
			name, err := topic.ParseName(text)
			require.OK(t, err)
			schema := set.For(name)
			if schema == nil && want != "" || schema != nil && (schema.Type != want || !errors.Is(schema.Validate(nil), ErrInvalid)) {
				t.Errorf("%s has %+v, want the schema of %q", text, schema, want)
			}
		}
	}
	if NewSpec(types, own).Digest == NewSpec(types, mapping.Watson).Digest {
		t.Error("the digest does not depend on the topics")
	}
}

func FuzzEvent(f *testing.F) {
	f.Add(thermometer, `{"celsius": 1, "log": [1]}`)
	f.Add(`{"prefixItems": [{"not": {}}], "unevaluatedItems": false, "uniqueItems": true}`, `[1, 1]`)
	f.Fuzz(func(t *testing.T, text, payload string) {
		s, err := compile(text)
		if err != nil {
			return
		}
		if problem := findProblem(s, []byte(payload)); len(problem) > 1000 || strings.ContainsAny(problem, "\n\x00") {
			t.Errorf("the reason is not a short line: %q", problem)
		}
	})
}

func TestMisspeltSchemas(t *testing.T) {
	err := Definition{Text: `{"properties": {"celsius": {"type": "nubmer"}}}`}.Check()
	if !strings.Contains(errs.Message(err), "/celsius/type': it must be object, array") {
		t.Errorf("got %v", err)
	}
	const misspelt = `{"requird": ["a"], "x-unit": "K", "properties": {"a": {"anyOf": [{"maximun": 1}]}}, "default": {"b": 1}}`
	if got := fmt.Sprint(Definition{Text: misspelt}.Warnings()); !strings.HasSuffix(got, ": maximun, requird]") {
		t.Errorf("got %s", got)
	}
	if got := (Definition{Text: thermometer}).Warnings(); got != nil {
		t.Errorf("got %s", got)
	}
}
