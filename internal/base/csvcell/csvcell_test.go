package csvcell

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"":            "",
		"idle":        "idle",
		"a-b+c=d@e":   "a-b+c=d@e",
		"door - open": "door - open",
		`C:\temp; ok`: `C:\temp; ok`,
		"電池が\u3000減る": "電池が\u3000減る",
		"\x1b[31mred": "'\x1b[31mred",
		"=1+1":        "'=1+1",
		"＠SUM(A1)":    "'＠SUM(A1)",
		"'=1":         "''=1",
		"'esc:x":      "''esc:x",
		"ok;=1+1":     `'esc:ok;\=1+1`,
		"=1+1;=1+2":   `'esc:=1+1;\=1+2`,
		"ok; - 1+1":   `'esc:ok; \- 1+1`,
		"\t=1":        "'esc:\t\\=1",
		`a\b|"-1`:     `'esc:a\\b|"\-1`,
		"ok\r\n":      `'esc:ok\u000d\u000a`,
		"padded  ":    `'esc:padded \u0020`,
	} {
		if got := Escape(text); got != want {
			t.Errorf("Escape(%q) = %q, want %q", text, got, want)
		}
		if got := Unescape(want); got != text {
			t.Errorf("Unescape(%q) = %q, want %q", want, got, text)
		}
	}
}

// Only the marker turns on backslash escapes, so earlier exports mean what they did.
func TestUnescapeOfOtherFiles(t *testing.T) {
	for cell, want := range map[string]string{
		`ok;\=1`:      `ok;\=1`,
		`ok;'=1`:      `ok;'=1`,
		`'1;\u000d`:   `1;\u000d`,
		`esc:a\\b`:    `esc:a\\b`,
		`'esc:`:       `esc:`,
		`'esc:\q\u1\`: `\q\u1\`,
	} {
		if got := Unescape(cell); got != want {
			t.Errorf("Unescape(%q) = %q, want %q", cell, got, want)
		}
	}
}

var pieces = []string{
	"=", "+", "-", "@", "＝", "＋", "－", "＠", ",", ";", "|", "\t", "\n", "\r", " ", " ", "\u3000", "\u00a0",
	`"`, "'", `\`, "\ufeff", "\x00", "\xff", "a", "1", "u003d", marker,
}

func TestRandomTexts(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		var text strings.Builder
		for range random.IntN(8) {
			text.WriteString(pieces[random.IntN(len(pieces))])
		}
		checkText(t, text.String())
	}
}

func FuzzEscape(f *testing.F) {
	f.Add("ok;=1+1")
	f.Add(`'esc:\u003d\`)
	f.Fuzz(func(t *testing.T, text string) {
		Unescape(marker + text) // must not panic
		checkText(t, text)
	})
}

// checkText checks that text yields no formula and can be restored, as it is and in JSON.
func checkText(t *testing.T, text string) {
	t.Helper()
	cell := Escape(text)
	checkNoFormula(t, cell)
	if back := Unescape(cell); back != text {
		t.Fatalf("%q became %q, and then %q", text, cell, back)
	}

	object, err := json.Marshal(map[string][]string{text: {"", text}})
	require.OK(t, err)
	cell = EscapeJSON(string(object))
	checkNoFormula(t, cell)
	if back := UnescapeJSON(cell); back != string(object) {
		t.Fatalf("%s became %s, and then %s", object, cell, back)
	}
	var decoded map[string][]string
	if err := json.Unmarshal([]byte(cell), &decoded); err != nil {
		t.Fatalf("%s: %v", cell, err)
	}
	if again, err := json.Marshal(decoded); err != nil || strings.ToValidUTF8(text, "") == text && !bytes.Equal(again, object) {
		t.Fatalf("%s became %s, which means %s", object, cell, again)
	}
}

// checkNoFormula splits a row with the cell as a careless spreadsheet would: it ignores
// quotes, and trims each part.
func checkNoFormula(t *testing.T, cell string) {
	t.Helper()
	var row strings.Builder
	require.OK(t, csv.NewWriter(&row).WriteAll([][]string{{"before", cell, "after"}}))
	for _, separator := range ",;\t| " {
		parts := strings.FieldsFunc(row.String(), func(c rune) bool { return c == separator || c == '\n' || c == '\r' })
		for _, part := range parts {
			chars := []rune(strings.TrimLeft(part, "\" \t\u3000\u00a0\ufeff\x00"))
			if len(chars) > 1 && strings.ContainsRune("=+-@＝＋－＠", chars[0]) {
				t.Fatalf("split at %q, the row %q has the formula %q", separator, row.String(), part)
			}
		}
	}
}
