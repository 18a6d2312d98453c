package sasl

import (
	"errors"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// FuzzPrepare gives SASLprep the names that clients send, and the passwords that people choose.
func FuzzPrepare(f *testing.F) {
	for _, seed := range []string{"user", "I\u00adX", "\u2168\u00a0a\u0301", "\u0627\u0031\u0628", "\ufdfa", "\u0007", "\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		prepared, err := Prepare(text)
		if errors.Is(err, ErrPrepare) {
			return
		}
		if err != nil || !utf8.ValidString(prepared) || strings.ContainsFunc(prepared, unicode.IsControl) {
			t.Fatalf("%+q is prepared as %+q, %v", text, prepared, err)
		}
		again, err := Prepare(prepared)
		if err != nil || again != prepared {
			t.Errorf("%+q is prepared as %+q, and that as %+q, %v", text, prepared, again, err)
		}
	})
}
