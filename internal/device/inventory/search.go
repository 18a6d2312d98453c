package inventory

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
)

const (
	// MaxSearch is how many characters a search may have.
	MaxSearch = 200
	maxTerms  = 10

	// These bound the memory of a device, in characters.
	maxField    = 200 // of each field that is searched
	maxFirmware = 40  // of the version that is sorted by
)

// searchText returns the folded fields of a device, one on each line, so that no term spans two.
func searchText(name records.DeviceName, info records.DeviceInfo) string {
	var lines []string
	for _, field := range []string{name.Type + ":" + name.ID, info.SerialNumber, info.Description, info.DescriptiveLocation, info.Model} {
		if field != "" {
			lines = append(lines, prefix(fold(field), maxField))
		}
	}
	return strings.Join(lines, "\n")
}

// prefix returns the first n characters of s.
func prefix(s string, n int) string {
	for i := range s {
		if n == 0 {
			return s[:i]
		}
		n--
	}
	return s
}

// fold removes the differences that a search ignores: case, accents, and kinds and amounts of space.
func fold(s string) string {
	if !strings.ContainsFunc(s, func(c rune) bool { return c <= ' ' || c >= utf8.RuneSelf }) {
		return strings.ToLower(s) // as most names and serial numbers
	}
	if strings.ContainsFunc(s, func(c rune) bool { return c >= utf8.RuneSelf }) {
		s = cases.Fold().String(norm.NFKD.String(s))
		s = strings.Map(dropInvisible, s)
	}
	return strings.Join(strings.Fields(strings.ToLower(s)), " ")
}

// dropInvisible drops accents, and format characters that come along with pasted text.
func dropInvisible(c rune) rune {
	if unicode.In(c, unicode.Mn, unicode.Cf) {
		return -1
	}
	return c
}

// Phones and word processors replace the straight quotation mark.
var straightQuotes = strings.NewReplacer("“", `"`, "”", `"`, "„", `"`)

// parseSearch returns the folded terms of a search: its words, and its phrases in quotation marks.
func parseSearch(search string) ([]string, error) {
	if n := utf8.RuneCountInString(search); n > MaxSearch {
		return nil, errs.E(errs.Invalid, "search must have at most %d characters, has %d; shorten it", MaxSearch, n)
	}
	var terms []string
	for i, part := range strings.Split(fold(straightQuotes.Replace(search)), `"`) {
		phrase := strings.TrimSpace(part)
		if quoted := i%2 == 1; quoted && phrase != "" {
			terms = append(terms, phrase)
		} else {
			terms = append(terms, strings.Fields(part)...)
		}
	}
	if len(terms) > maxTerms {
		return nil, errs.E(errs.Invalid, "search must have at most %d words, has %d; put a phrase in quotation marks", maxTerms, len(terms))
	}
	// The longest term is likely the rarest, and rules most devices out.
	slices.SortStableFunc(terms, func(a, b string) int { return len(b) - len(a) })
	return terms, nil
}
