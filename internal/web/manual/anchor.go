package manual

import (
	"strconv"
	"strings"
	"unicode"
)

// anchors is the set of anchors that a page has used so far.
type anchors map[string]bool

// add returns the anchor of a heading by GitHub's rules: lower case, a hyphen for each
// space, no other punctuation but the underscore, and a number if it is taken.
func (taken anchors) add(heading string) string {
	slug := strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || unicode.In(r, unicode.Letter, unicode.Mark, unicode.Nd, unicode.Pc):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
	anchor := slug
	for n := 1; taken[anchor]; n++ {
		anchor = slug + "-" + strconv.Itoa(n)
	}
	taken[anchor] = true
	return anchor
}
