package document

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func parse(t *testing.T, text string) Object {
	t.Helper()
	o, err := Parse([]byte(text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return o
}

func TestMerge(t *testing.T) {
	for name, c := range map[string]struct{ base, patch, want string }{
		"nested keys are merged":         {`{"a":{"b":1}}`, `{"a":{"c":2}}`, `{"a":{"b":1,"c":2}}`},
		"null deletes":                   {`{"a":1,"b":2}`, `{"a":null}`, `{"b":2}`},
		"null for a missing key":         {`{}`, `{"a":null,"b":{"c":null}}`, `{}`},
		"the last nested key is deleted": {`{"a":{"b":{"c":1}}}`, `{"a":{"b":{"c":null}}}`, `{}`},
		"null below a value":             {`{"a":1}`, `{"a":{"b":null}}`, `{"a":1}`},
		"an empty object changes none":   {`{"a":{"b":1}}`, `{"a":{}}`, `{"a":{"b":1}}`},
		"an empty object is a value":     {`{"a":1}`, `{"a":{}}`, `{"a":{}}`},
		"a value replaces an object":     {`{"a":{"b":1}}`, `{"a":1}`, `{"a":1}`},
		"arrays are replaced":            {`{"a":[1,2,{"b":1}]}`, `{"a":[{"c":null}]}`, `{"a":[{"c":null}]}`},
		"numbers keep their digits":      {`{}`, `{"a":30.0,"b":18446744073709551617}`, `{"a":30.0,"b":18446744073709551617}`},
		"strings stay strings":           {`{}`, `{"a":"00000","b":"{\"c\":1}","d":"<&>"}`, `{"a":"00000","b":"{\"c\":1}","d":"<&>"}`},
	} {
		base := parse(t, c.base)
		if got := Merge(base, parse(t, c.patch)).JSON(); string(got) != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		if string(base.JSON()) != c.base {
			t.Errorf("%s: the base has become %s", name, base.JSON())
		}
	}
}

func TestDiff(t *testing.T) {
	for _, c := range []struct{ want, have, diff string }{
		{`{"a":30,"b":-0,"c":1e2,"d":0.50}`, `{"a":30.0,"b":0.0,"c":100,"d":5E-1}`, `{}`},
		{`{"a":9007199254740993}`, `{"a":9007199254740992}`, `{"a":9007199254740993}`},
		{`{"a":1,"b":1,"c":10,"d":true}`, `{"a":"1","b":-1,"c":1,"d":1}`, `{"a":1,"b":1,"c":10,"d":true}`},
		{`{"a":{"b":1,"c":2}}`, `{"a":{"b":1,"c":3},"d":4}`, `{"a":{"c":2}}`},
		{`{"a":[{"b":1,"c":"\u00e9"}]}`, `{"a":[{"c":"é","b":1.0}]}`, `{}`},
		{`{"a":[{"b":1},{"b":2}]}`, `{"a":[{"b":1},{"b":3}]}`, `{"a":[{"b":1},{"b":2}]}`},
		{`{"a":[1,2],"b":[]}`, `{"a":[2,1],"b":{}}`, `{"a":[1,2],"b":[]}`},
		{`{"a":{},"b":{},"c":{"d":1}}`, `{"a":{"x":1},"c":1}`, `{"b":{},"c":{"d":1}}`},
	} {
		if got := Diff(parse(t, c.want), parse(t, c.have)).JSON(); string(got) != c.diff {
			t.Errorf("%s less %s: got %s, want %s", c.want, c.have, got, c.diff)
		}
	}
}

func TestDiffAcceptsA32BitFloat(t *testing.T) {
	for _, c := range []struct {
		want, have string
		same       bool
	}{
		{`21.7`, `21.700000762939453`, true},
		{`21.7`, `21.700000762939453125`, true},
		{`21.7`, `21.70000076`, true},
		{`21.7`, `21.700001`, true},
		{`-0.1`, `-1.00000001e-1`, true},
		{`3.14159265358979`, `3.1415927`, true},
		{`{"b":[1,{"c":21.7}]}`, `{"b":[1,{"c":21.700001}]}`, true},

		{`21.7`, `21.700003`, false},  // the next float
		{`21.7`, `21.7000001`, false}, // no float is printed like that
		{`21.7`, `-21.700001`, false},
		{`21.74`, `21.7`, false},
		{`21.7`, `"21.700001"`, false},
		{`16777217`, `16777216`, false},
		{`16777217.0`, `1.6777216e7`, false},
		{`1700000001`, `1700000000`, false},
		{`1700000000.5`, `1700000000`, false},
		{`1700000000.5`, `1700000000.25`, false},
		{`52.5200066`, `52.5200067`, false},
		{`1e-60`, `0`, false},
		{`1e-60`, `2e-60`, false},
	} {
		diff := Diff(parse(t, `{"a":`+c.want+`}`), parse(t, `{"a":`+c.have+`}`))
		if same := len(diff) == 0; same != c.same {
			t.Errorf("%s is reported as %s: same is %v", c.want, c.have, same)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   "not valid JSON in line 1",
		"{\n  \"key\": secret}":              "not valid JSON in line 2, column 10",
		`{} {}`:                              "not valid JSON",
		`["secret"]`:                         "must be a JSON object",
		"{\"a\":\"secret\xff\"}":             "not valid UTF-8",
		`{"a":{"b":"secret","b":2}}`:         `"a.b" appears twice`,
		`{"":1}`:                             "1 to 128 bytes",
		`{"a\n":1}`:                          "no control characters",
		`{"a":1e99999999999999999999}`:       "an exponent up to 300",
		`{"a":[[[[[[[[[["secret"]]]]]]]]]]}`: "the limit is 10 levels",
	} {
		_, err := Parse([]byte(text))
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(errs.Message(err), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	for _, text := range []string{
		`{"a":"` + strings.Repeat("x", MaxBytes) + `"}`,
		`{"a":[` + strings.Repeat("0,", maxValues) + `0]}`,
		strings.Repeat(" ", MaxText) + `{}`,
	} {
		if _, err := Parse([]byte(text)); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%.20s: got %v, want it too large", text, err)
		}
	}
}

func FuzzDocument(f *testing.F) {
	f.Add(`{"a":{"b":1.0,"c.d\\":[{"e":null}]},"f":{}}`, `{"a":{"b":null},"f":"x"}`)
	f.Fuzz(func(t *testing.T, baseText, patchText string) {
		base, baseErr := Parse([]byte(baseText))
		patch, patchErr := Parse([]byte(patchText))
		if baseErr != nil || patchErr != nil {
			return
		}
		base = Merge(nil, base)
		merged := Merge(base, patch)
		if left := Diff(merged, Merge(base, Diff(merged, base))); len(left) > 0 {
			t.Errorf("a device that applies the difference still lacks %s", left.JSON())
		}
		var stored Object
		if err := json.Unmarshal(Encode(merged), &stored); err != nil || len(Changes(merged, stored)) > 0 {
			t.Errorf("%s is stored as %s: %v", merged.JSON(), stored.JSON(), err)
		}
		for _, path := range merged.Paths() {
			parsed, err := ParsePath(path.String())
			if _, found := merged.At(path); err != nil || !found || !slices.Equal(parsed, path) {
				t.Errorf("the path %q is read as %q: %v", path, parsed, err)
			}
		}
	})
}
