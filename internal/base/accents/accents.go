// Package accents removes accents from text.
package accents

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// Drop returns text without its accents: "Küche" becomes "Kuche". Stored IDs are made with it, so its results must never change.
func Drop(text string) string {
	return strings.Map(func(c rune) rune {
		if unicode.Is(unicode.Mn, c) {
			return -1
		}
		return c
	}, norm.NFD.String(text))
}
