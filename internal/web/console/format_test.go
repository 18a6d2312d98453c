package console

import "testing"

func TestUnescapeJSON(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":"x \u0026 \u003cy\u003e"}`: `{"a":"x & <y>"}`,
		`"M\u00fcller \ud83d\ude00"`:     `"Müller 😀"`,
		`"\\u0026 \u0022 \u202e \ud83d"`: `"\\u0026 \u0022 \u202e \ud83d"`,
		`no JSON \u0026`:                 `no JSON \u0026`,
	} {
		if got := unescapeJSON(text); got != want {
			t.Errorf("%s is shown as %s", text, got)
		}
	}
}
