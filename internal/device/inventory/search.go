package inventory

import (
	"regexp"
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
			line := prefix(fold(field), maxField)
			lines = append(lines, line)
			lines = append(lines, bareAddresses(line)...)
		}
	}
	return strings.Join(lines, "\n")
}

// hardwareAddress matches a folded MAC address or EUI-64 in its usual notations.
var hardwareAddress = regexp.MustCompile(`[0-9a-f]{2}([:-][0-9a-f]{2}){5,}|[0-9a-f]{4}(\.[0-9a-f]{4}){2,}`)

var addressSeparators = strings.NewReplacer(":", "", "-", "", ".", "")

// bareAddresses returns the hardware addresses in a text without their separators, as labels print them.
func bareAddresses(text string) []string {
	if strings.Count(text, ":")+strings.Count(text, "-") < 5 && strings.Count(text, ".") < 2 {
		return nil // far cheaper than the expression
	}
	found := hardwareAddress.FindAllString(text, -1)
	for i, address := range found {
		found[i] = addressSeparators.Replace(address)
	}
	return found
}

// plainLetters replaces the lower-case Latin letters that Unicode does not split into a letter and an accent.
var plainLetters = strings.NewReplacer(
	"ø", "o", "æ", "ae", "œ", "oe", "ł", "l", "đ", "d", "ð", "d", "þ", "th", "ħ", "h", "ı", "i", "ŧ", "t", "ŋ", "n",
)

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
		s = plainLetters.Replace(strings.Map(dropInvisible, s))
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
	for i, term := range terms {
		if hardwareAddress.FindString(term) == term {
			terms[i] = addressSeparators.Replace(term)
		}
	}
	// The longest term is likely the rarest, and rules most devices out.
	slices.SortStableFunc(terms, func(a, b string) int { return len(b) - len(a) })
	return terms, nil
}

// HasTerms reports whether a search has more than spaces and quotation marks.
func HasTerms(search string) bool {
	terms, err := parseSearch(search)
	return err != nil || len(terms) > 0
}
