package reading

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/csvcell"
)

// numberWords are the words that a spreadsheet or an import does not take as texts.
var numberWords = map[string]bool{"true": true, "false": true, "wahr": true, "falsch": true, "vrai": true, "faux": true, "nan": true}

// Escape returns a text as a cell that a spreadsheet will neither run nor turn into
// a number or a date. An import undoes it.
func Escape(text string) string {
	cell := csvcell.Escape(PlainText(text))
	if strings.HasPrefix(cell, "'") {
		return cell
	}
	first, _ := utf8.DecodeRuneInString(text)
	if numberWords[strings.ToLower(text)] || !unicode.IsLetter(first) {
		return "'" + cell
	}
	return cell
}
