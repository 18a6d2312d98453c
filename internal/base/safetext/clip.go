// Package safetext defines which characters free text may contain, and checks, masks and
// shortens untrusted text for messages, logs and stored records. It never cuts a
// character in half.
package safetext

import (
	"strings"
	"unicode"
)

// Bytes returns at most n bytes of s, without NUL or invalid UTF-8, which PostgreSQL
// cannot store.
func Bytes(s string, n int) string {
	return strings.ReplaceAll(strings.ToValidUTF8(s[:min(len(s), n)], ""), "\x00", "")
}

// Ellipsis returns s if it has at most n bytes, and otherwise its start and "…".
func Ellipsis(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n], "") + "…"
}

// Chars is Ellipsis with n in characters.
func Chars(s string, n int) string {
	for i := range s {
		if n == 0 {
			return s[:i] + "…"
		}
		n--
	}
	return s
}

// Line returns at most n characters of s, with "?" for those that IsText forbids and
// for invalid UTF-8.
func Line(s string, n int) string {
	return mask(s, n, func(c rune) bool { return IsText(c) && c != unicode.ReplacementChar })
}

// Printable returns at most n characters of s, with "?" for those that IsText forbids.
// Invalid UTF-8 becomes U+FFFD.
func Printable(s string, n int) string { return mask(s, n, IsText) }

func mask(s string, n int, keep func(rune) bool) string {
	out := make([]rune, 0, min(n, len(s)))
	for _, c := range s {
		if len(out) == n {
			break
		}
		if !keep(c) {
			c = '?'
		}
		out = append(out, c)
	}
	return string(out)
}
