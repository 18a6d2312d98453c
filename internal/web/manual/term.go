package manual

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A term is one word of a query.
type term struct {
	stems  []string // each counts as that word, with any of the endings
	begins bool     // so does every word that begins with one of them
}

// endings may follow a stem within a word.
var endings = []string{"", "s", "e", "es", "ed", "ing", "y", "ies", "ied"}

// synonyms maps the stem of a search word to the manual's words for it.
var synonyms = map[string][]string{
	"2fa":       {"second factor"},
	"color":     {"colour"},
	"email":     {"e-mail"},
	"enroll":    {"enrol"},
	"keepalive": {"keep-alive", "keep alive"},
	"login":     {"sign in", "sign-in"},
	"max":       {"limit"},
	"maximum":   {"limit"},
	"mfa":       {"second factor"},
	"ota":       {"rollout"},
	"postgre":   {"postgresql"},
	"size":      {"bytes"},
	"ssl":       {"tls"},
	"sso":       {"single sign-on"},
	"tenant":    {"organisation"},
}

// british turns the commonest American spellings into the manual's.
var british = strings.NewReplacer("ization", "isation", "ize", "ise")

// newTerm reads a word in lower case.
func newTerm(word string) term {
	root := stem(word)
	stems := append([]string{root}, synonyms[root]...)
	stems = append(stems, synonyms[strings.TrimSuffix(word, "s")]...)
	if len(word) > len("sizes") {
		stems = append(stems, stem(british.Replace(word)))
	}
	if n := len(root); n > shortestStem && root[n-1] == root[n-2] && root != word { // "stopped"
		stems = append(stems, root[:n-1])
	}
	slices.Sort(stems)
	return term{stems: slices.Compact(stems)}
}

// shortestStem keeps short words whole, because a shorter stem would match other words too.
const shortestStem = 4

// stem cuts off the ending of a plural or a verb.
func stem(word string) string {
	if strings.HasSuffix(word, "ss") {
		return word
	}
	for _, ending := range []string{"ies", "ied", "ing", "ed", "es", "s", "e", "y"} {
		root, found := strings.CutSuffix(word, ending)
		if found && (len(root) >= shortestStem || ending == "s" && len(root) == shortestStem-1) {
			return root
		}
	}
	return word
}

func isWordRune(c rune) bool { return unicode.IsLetter(c) || unicode.IsDigit(c) }

// in reports whether text, in lower case, has the term.
func (t term) in(text string) bool { return t.count(text) > 0 }

// count says how often text, in lower case, has the term as a word.
func (t term) count(text string) int {
	n := 0
	for _, stem := range t.stems {
		for from := 0; ; {
			i := strings.Index(text[from:], stem)
			if i < 0 {
				break
			}
			before := text[:from+i]
			from += i + len(stem)
			if t.standsAlone(before, stem, text[from:]) {
				n++
			}
		}
	}
	return n
}

// standsAlone reports whether a stem between two texts is a word, and no part of another.
func (t term) standsAlone(before, stem, after string) bool {
	previous, _ := utf8.DecodeLastRuneInString(before)
	first, _ := utf8.DecodeRuneInString(stem)
	if isWordRune(previous) && isWordRune(first) {
		return false
	}
	last, size := utf8.DecodeLastRuneInString(stem)
	if t.begins || !isWordRune(last) {
		return true
	}
	ending := after[:len(after)-len(strings.TrimLeftFunc(after, isWordRune))]
	if doubled := strings.TrimPrefix(ending, stem[len(stem)-size:]); doubled == "ed" || doubled == "ing" {
		return true
	}
	return slices.Contains(endings, ending) || last == 'e' && ending == "d"
}

// queryWords returns the words of a query in lower case, without the punctuation of a sentence.
func queryWords(query string) []string {
	return strings.FieldsFunc(strings.ToLower(query), func(c rune) bool { return unicode.IsSpace(c) || strings.ContainsRune(`?!,"`, c) })
}

// HasWords reports whether a short text, such as a title, has a word that begins with each word of a query or one of its forms.
func HasWords(text, query string) bool {
	words := queryWords(query)
	for _, word := range words {
		t := newTerm(word)
		begun := term{stems: []string{word}, begins: true}
		if lower := strings.ToLower(text); !t.in(lower) && !begun.in(lower) {
			return false
		}
	}
	return len(words) > 0
}
