package csvcell

import (
	"fmt"
	"strings"
)

// EscapeJSON is Escape for a cell that holds a JSON object. It writes the signs in JSON's
// own notation, such as \u003d, so the cell remains JSON with the same meaning.
func EscapeJSON(text string) string {
	var b strings.Builder
	inString, afterBackslash := false, false
	for i, c := range text {
		if inString && startsFormula(text, i) {
			b.WriteString(jsonEscape(c))
		} else {
			b.WriteRune(c)
		}
		if c == '"' && !afterBackslash {
			inString = !inString
		}
		afterBackslash = c == '\\' && !afterBackslash
	}
	return b.String()
}

// UnescapeJSON reverses EscapeJSON byte for byte, provided that the original text did not
// escape any signs itself. Package encoding/json never does.
func UnescapeJSON(cell string) string { return jsonUnescaper.Replace(cell) }

var jsonUnescaper = newJSONUnescaper()

func newJSONUnescaper() *strings.Replacer {
	pairs := []string{`\\`, `\\`} // an escaped backslash does not start an escape
	for _, c := range signs {
		pairs = append(pairs, jsonEscape(c), string(c))
	}
	return strings.NewReplacer(pairs...)
}

func jsonEscape(c rune) string { return fmt.Sprintf(`\u%04x`, c) }
