package manual

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const (
	maxQuery      = 200 // characters
	maxQueryWords = 10
	// An excerpt has this many words, of which the first few precede the match.
	excerptWords, wordsBefore = 30, 8
)

// A Result is a section that has all the words of a query.
type Result struct {
	Page    string // its name
	Title   string // of the page
	Heading string // empty for the top of the page
	Address string

	score int
	text  string // of the section
	terms []term // of the query
}

// A Word is one word of an excerpt.
type Word struct {
	Text    string
	Matches bool
}

// folderPoints rank results: a guide explains what the reference only lists, and few
// readers look for the design.
var folderPoints = map[string]int{"guides": 5, "design": -15, "ARCHITECTURE": -15}

// Search returns the sections that contain every word of query, best first. Case and endings do not matter, and the page's
// title counts as text. If that finds nothing, the words may be the beginnings of longer ones, as they are while somebody types.
func (m *Manual) Search(query string) ([]Result, error) {
	words := queryWords(query)
	if utf8.RuneCountInString(query) > maxQuery || len(words) > maxQueryWords {
		return nil, errs.E(errs.Invalid, "a search may have %d words and %d characters; leave some out", maxQueryWords, maxQuery)
	}
	if len(words) == 0 {
		return nil, nil
	}
	results, err := m.search(words, false)
	if err != nil || len(results) > 0 {
		return results, err
	}
	return m.search(words, true)
}

func (m *Manual) search(words []string, beginnings bool) ([]Result, error) {
	names, err := m.Names()
	if err != nil {
		return nil, err
	}
	var terms []term
	for _, word := range words {
		t := newTerm(word)
		t.begins = beginnings
		terms = append(terms, t)
	}
	var results []Result
	for _, name := range names {
		if name == IndexName {
			continue
		}
		page, err := m.Page(name)
		if err != nil {
			return nil, err
		}
		results = append(results, page.search(terms, strings.Join(words, " "))...)
	}
	slices.SortStableFunc(results, func(a, b Result) int { return cmp.Compare(b.score, a.score) })
	return results, nil
}

func (p *Page) search(terms []term, phrase string) []Result {
	folder, _, _ := strings.Cut(p.Name, "/")
	var results []Result
	for i, section := range p.Sections {
		points := score(p.Title, section, terms, phrase)
		if points == 0 {
			continue
		}
		points += folderPoints[folder]
		result := Result{Page: p.Name, Title: p.Title, Address: Root + "/" + p.Name, score: points, text: section.Text, terms: terms}
		if i > 0 {
			result.Heading = section.Heading
			result.Address += "#" + section.Anchor
		}
		results = append(results, result)
	}
	return results
}

// score rates a section: a word counts most in its heading, then in the page's title,
// then in the text. It is 0 if a word is missing, or if only the title matches.
func score(title string, section Section, terms []term, phrase string) int {
	title = strings.ToLower(title)
	heading, text := strings.ToLower(section.Heading), section.lower
	inSection, inTitle := 0, 0
	for _, word := range terms {
		points := min(word.count(text), 5)
		if word.in(heading) {
			points += 20
		}
		if word.in(title) {
			inTitle += 12
		} else if points == 0 {
			return 0
		}
		inSection += points
	}
	if inSection == 0 {
		return 0
	}
	if len(terms) > 1 && (strings.Contains(heading, phrase) || strings.Contains(text, phrase)) {
		inSection += 10
	}
	return inSection + inTitle
}

// Excerpt returns the part of the section around the first word that matches.
func (r Result) Excerpt() []Word {
	all := strings.Fields(r.text)
	start := max(slices.IndexFunc(all, r.matches)-wordsBefore, 0)
	end := min(start+excerptWords, len(all))
	var part []Word
	if start > 0 {
		part = append(part, Word{Text: "…"})
	}
	for _, text := range all[start:end] {
		part = append(part, Word{Text: text, Matches: r.matches(text)})
	}
	if end < len(all) {
		part = append(part, Word{Text: "…"})
	}
	return part
}

func (r Result) matches(word string) bool {
	word = strings.ToLower(word)
	return slices.ContainsFunc(r.terms, func(t term) bool { return t.in(word) })
}
