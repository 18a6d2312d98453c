package safetext

import (
	"strings"
	"testing"
)

func TestOrdinaryWritingIsText(t *testing.T) {
	for name, s := range map[string]string{
		"ideographic space":     "電池が\u3000減る",
		"no-break spaces":       "arrêt\u00a0: 5\u202f%",
		"Persian non-joiner":    "می\u200cشود",
		"Sinhala joiner":        "ශ්\u200dරී",
		"Thai word break":       "ปั๊ม\u200bน้ำ",
		"soft hyphen":           "Kühl\u00adraum",
		"direction marks":       "משאבה\u200f 7\u200e, \u061c٣",
		"emoji sequence":        "👩\u200d🔧 ⚠\ufe0f",
		"flag with tags":        "🏴\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f",
		"newer than our tables": "\U0001faea",
		"private use":           "\ue000",
	} {
		if !IsLine(s, 20) || !IsMultiline(s, 20) {
			t.Errorf("%s: refused", name)
		}
		for _, got := range []string{Mask(s), Printable(s, 20), Escape(s), JoinLines(s), strings.Trim(Quote(s), `"`)} {
			if got != s {
				t.Errorf("%s: %q became %q", name, s, got)
			}
		}
	}
}

func TestControlCodesAreNotText(t *testing.T) {
	for code, escaped := range map[string]string{
		"\x00": `\x00`, "\x1b": `\x1b`, "\r": `\r`, "\x7f": `\x7f`, "\u0085": `\u0085`, "\u009b": `\u009b`, "\xff": `\xff`,
		"\u2028": `\u2028`, "\u202a": `\u202a`, "\u202e": `\u202e`, "\u2066": `\u2066`, "\u2069": `\u2069`,
		"\ufeff": `\ufeff`, "\ufff9": `\ufff9`, "\uffff": `\uffff`,
	} {
		s := "a" + code + "b"
		if IsLine(s, 9) || IsMultiline(s, 9) {
			t.Errorf("%q is accepted", s)
		}
		if Mask(s) != "a?b" || Escape(s) != "a"+escaped+"b" {
			t.Errorf("%q is masked as %q and escaped as %q", s, Mask(s), Escape(s))
		}
	}
}

func TestLines(t *testing.T) {
	if !IsLine("電池", 2) || IsLine("電池が", 2) {
		t.Error("the limit is not in characters")
	}
	if IsLine("a\nb", 9) || !IsMultiline("a\n\tb", 9) {
		t.Error("line breaks belong in multiline text only")
	}
	if got := JoinLines(" a \r\n\tb\u2028c\u3000d "); got != "a b c\u3000d" {
		t.Errorf("JoinLines returned %q", got)
	}
	if got := Quote("5\" \\\n\ufffd"); got != `"5\" \\\n`+"\ufffd\"" {
		t.Errorf("Quote returned %s", got)
	}
}
