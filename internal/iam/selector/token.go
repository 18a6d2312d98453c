package selector

import (
	"strings"
	"unicode"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// A token is a word, a symbol or a quoted text. The token after the last has no text.
type token struct {
	text   string
	quoted bool
	column int // counts characters from 1
}

// is reports whether t is a keyword, in any case, or a symbol.
func (t token) is(word string) bool { return !t.quoted && strings.EqualFold(t.text, word) }

// closingQuotes has the marks that end a text, by the mark that begins it. Chat programs replace the straight ones.
var closingQuotes = map[rune]string{'"': `"`, '\'': `'`, '“': "”", '„': "“”", '‘': "’"}

func isWordChar(c rune) bool {
	return unicode.IsLetter(c) || unicode.IsDigit(c) || strings.ContainsRune("_-+.:", c)
}

func isOperatorChar(c rune) bool { return strings.ContainsRune("=!<>&|~", c) }

// tokenize splits a condition, and appends the token that marks its end.
func tokenize(text []rune) ([]token, error) {
	var tokens []token
	for at := 0; at < len(text); {
		c := text[at]
		end := at + 1
		switch {
		case unicode.IsSpace(c):
			at++
			continue
		case closingQuotes[c] != "":
			content, length := unquote(text[at:])
			if length == 0 {
				return nil, errs.E(errs.Invalid, "where: the quotation mark at character %d is not closed; add another", at+1)
			}
			tokens = append(tokens, token{text: content, quoted: true, column: at + 1})
			at += length
			continue
		case isWordChar(c):
			end = skip(text, at, isWordChar)
		case isOperatorChar(c):
			end = skip(text, at, isOperatorChar)
		}
		tokens = append(tokens, token{text: string(text[at:end]), column: at + 1})
		at = end
	}
	return append(tokens, token{column: len(text) + 1}), nil
}

func skip(text []rune, at int, while func(rune) bool) int {
	for at < len(text) && while(text[at]) {
		at++
	}
	return at
}

// unquote reads the quoted text at the start, and returns its length with both marks, or 0 if it has no end.
// A backslash escapes only the closing mark and itself.
func unquote(text []rune) (content string, length int) {
	closing := closingQuotes[text[0]]
	var b strings.Builder
	for i := 1; i < len(text); i++ {
		if strings.ContainsRune(closing, text[i]) {
			return b.String(), i + 1
		}
		if text[i] == '\\' && i+1 < len(text) && strings.ContainsRune(closing+`\`, text[i+1]) {
			i++
		}
		b.WriteRune(text[i])
	}
	return "", 0
}
