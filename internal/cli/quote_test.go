package cli

import (
	"net/http"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

func FuzzQuoteSome(f *testing.F) {
	f.Add("\x1b]0;title\x07")
	f.Add("\xe2\x80")
	f.Fuzz(func(t *testing.T, in string) {
		for _, got := range []string{safetext.Escape(in), printable(in)} {
			if !utf8.ValidString(got) || strings.ContainsFunc(got, func(c rune) bool { return !safetext.IsText(c) }) {
				t.Errorf("%q became %q", in, got)
			}
		}
	})
}

// What a server answers must not upset the command or the terminal.
func FuzzRefusal(f *testing.F) {
	f.Add([]byte(`{"detail":"no","instance":"urn:uuid:1","errors":[{"message":"m","location":"body.a"}]}`))
	f.Add([]byte(`<html>`))
	f.Fuzz(func(t *testing.T, b []byte) {
		e := env{last: exchange{server: "https://h:1"}}
		message, advice := e.explain(client.ReadError(http.StatusInternalServerError, b))
		if message == "" || strings.ContainsFunc(message+advice, unicode.IsControl) {
			t.Errorf("message %q, advice %q", message, advice)
		}
	})
}
