package safetext

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsText reports whether c may appear in a line of free text, such as a name, a reason
// or a comment.
//
// It lists what is forbidden, because unicode.IsPrint rejects characters that ordinary
// writing needs: ideographic and no-break spaces, joiners, direction marks, the tags in
// flag emoji, and everything that is newer than Go's Unicode tables. Identifiers need a
// stricter test, since two of them must not look alike.
func IsText(c rune) bool {
	switch {
	case unicode.IsControl(c): // C0, DEL and C1
		return false
	case c < 0x2028:
		return true
	case c <= 0x202e: // line and paragraph separators, bidi embeddings and overrides
		return false
	case c >= 0x2066 && c <= 0x206f: // bidi isolates and deprecated format controls
		return false
	case c == 0xfeff: // a byte order mark, left over from a file
		return false
	case c >= 0xfff9 && c <= 0xfffb: // annotation controls, which can hide text
		return false
	}
	return !unicode.Is(unicode.Noncharacter_Code_Point, c)
}

// IsLine reports whether s is one line of free text with at most n characters.
func IsLine(s string, n int) bool {
	return consistsOf(s, n, IsText)
}

// IsMultiline is like IsLine, but also allows line feeds and tabs.
func IsMultiline(s string, n int) bool {
	return consistsOf(s, n, func(c rune) bool { return c == '\n' || c == '\t' || IsText(c) })
}

func consistsOf(s string, n int, allowed func(rune) bool) bool {
	if !utf8.ValidString(s) || utf8.RuneCountInString(s) > n {
		return false
	}
	return !strings.ContainsFunc(s, func(c rune) bool { return !allowed(c) })
}

// Mask replaces invalid UTF-8 and the characters that IsText forbids with "?".
func Mask(s string) string {
	return Line(s, len(s))
}

// JoinLines trims s, and turns each run of line breaks, tabs and ASCII spaces into one
// space. Unlike strings.Fields, it keeps ideographic and no-break spaces between words.
func JoinLines(s string) string {
	words := strings.FieldsFunc(strings.TrimSpace(s), func(c rune) bool {
		return c == ' ' || unicode.IsSpace(c) && !IsText(c)
	})
	return strings.Join(words, " ")
}

// Quote is strconv.Quote for free text: it does not escape what IsText allows.
// Use %q for identifiers, where an invisible character is a mistake worth showing.
func Quote(s string) string {
	return `"` + Escape(quoteEscaper.Replace(s)) + `"`
}

var quoteEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// Escape writes invalid UTF-8 and the characters that IsText forbids as Go escapes,
// such as \n and \x1b.
func Escape(s string) string {
	var b strings.Builder
	for len(s) > 0 {
		c, size := utf8.DecodeRuneInString(s)
		if IsText(c) && !isInvalid(c, size) {
			b.WriteString(s[:size])
		} else {
			quoted := strconv.QuoteToASCII(s[:size])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		s = s[size:]
	}
	return b.String()
}

// isInvalid tells a byte that is not UTF-8 from a real U+FFFD.
func isInvalid(c rune, size int) bool {
	return c == utf8.RuneError && size == 1
}
