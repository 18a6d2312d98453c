// Package pageform gives all forms of the console the same behaviour, by working on the pages that are rendered.
// Stamp and Merge keep a form that stays open from undoing what somebody else has changed: see merge.go.
//
// Explain shows every refused form in one way. A handler renders its page with the reason in a
// <p role="alert">. Explain then finds the form that was sent, puts its input back, and shows each mistake at its field.
//
// That rests on two conventions of all our services: an error begins with the name of its field, and
// iam.Mistakes joins several errors with semicolons. So "group id must be 1 to 36 letters; name is too long"
// marks the fields id and name, and calls each by its label. Where a service has another word for a field, the
// field says so in data-called. An error that names no field stays in the warning, which lists all mistakes.
package pageform

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/html"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// Checks has, for each value of a field's data-kind, the function that checks whether the field's text is of that kind.
type Checks map[string]func(field, text string) error

// A mistake is one reason why a form was refused.
type mistake struct {
	field *formField // nil: it names none
	text  string
}

// subject matches the words that begin an error, up to their verb, a colon or a quoted value.
var subject = regexp.MustCompile(`^(?:[Tt]he |[Aa]n? |--)?([\w.-]+(?: [\w-]+){0,3}?)(: | "| (?:must|is|are|has|have|can|cannot|may|needs?|does|takes)\b)`)

// listItem matches the start of an error about one of a field's lines, as in "emails[0]: " or "rule 1: ".
var listItem = regexp.MustCompile(`^(\w+)(?:\[(\d+)\]| \d+): `)

// connectionCauses has the words by which a failed test of a connection points to a field. The other side chooses their order.
var connectionCauses = map[string]*regexp.Regexp{
	"password": regexp.MustCompile(`password authentication failed|refuses the user name or the password`),
	"ca":       regexp.MustCompile(`not trusted|unknown authority`),
	"tls":      regexp.MustCompile(`does not begin with TLS|offers no STARTTLS`),
}

// Explain returns the page with the form that has posted values to path filled in, and its mistakes marked.
func Explain(page []byte, path string, values url.Values, checks Checks) []byte {
	return explain(page, "post", path, values, checks)
}

// ExplainSearch is Explain for a form that sends its values as the query.
func ExplainSearch(page []byte, path string, query url.Values) []byte {
	return explain(page, "get", path, query, nil)
}

func explain(page []byte, method, path string, values url.Values, checks Checks) []byte {
	m := parseMarkup(page)
	at := slices.IndexFunc(m, func(t *token) bool { return t.starts("p") && t.get("role") == "alert" })
	form := m.sentForm(method, path, values)
	if at < 0 || form == nil {
		return page
	}
	form.refill(values)
	form.unfold()
	warning := m.element(at)
	var lines []string
	for _, x := range form.mistakes(warning.firstText(), values, checks) {
		text := forBrowser(x.text)
		if x.field != nil {
			x.field.mark(fmt.Sprint("wrong-", len(lines)), text)
		}
		lines = append(lines, text)
	}
	warning.setContent(strings.Join(lines, "<br>"))
	return m.bytes()
}

// Errors also serve the command line, with these additions.
var (
	flagRemark    = regexp.MustCompile(` \(--[a-z-]+\)`)
	manualCommand = regexp.MustCompile(`keepmq manual (?:guides/|reference/)?([a-z][a-z0-9-]*)`)
)

// forBrowser returns a mistake as markup.
func forBrowser(text string) string {
	text = html.EscapeString(Sentence(flagRemark.ReplaceAllString(text, "")))
	return manualCommand.ReplaceAllString(text, `<a href="/manual/$1" target="_blank">the manual</a>`)
}

// mistakes divides a reason among the fields, and adds the mistakes that the checks of the fields' kinds find.
func (form *pageForm) mistakes(reason string, values url.Values, checks Checks) (all []mistake) {
	for part := range strings.SplitSeq(reason, "; ") {
		x := form.attribute(part, values)
		if last := len(all) - 1; last >= 0 && (x.field == nil || x.field == all[last].field) {
			all[last].text += "; " + part // the remedy
		} else {
			all = append(all, x)
		}
	}
	for _, f := range form.fields {
		check, text := checks[f.get("data-kind")], strings.TrimSpace(values.Get(f.name))
		if check == nil || text == "" || len(values[f.name]) > 1 || slices.ContainsFunc(all, func(x mistake) bool { return x.field == f }) {
			continue
		}
		if err := check(f.words(), text); err != nil {
			all = append(all, mistake{f, errs.Message(err)})
		}
	}
	return all
}

// attribute finds the field that an error names, or whose value it quotes.
func (form *pageForm) attribute(text string, values url.Values) mistake {
	if m := listItem.FindStringSubmatch(text); m != nil && form.named(m[1]) != nil {
		f := form.named(m[1])
		if index, err := strconv.Atoi(m[2]); err == nil {
			text = fmt.Sprintf("%s, number %d: %s", f.words(), index+1, text[len(m[0]):])
		}
		return mistake{f, text}
	}
	if found := subject.FindStringSubmatchIndex(text); found != nil {
		name, rest := text[found[2]:found[3]], text[found[3]:]
		f := form.named(name)
		if f != nil && (strings.HasPrefix(rest, ` "`) || f.isTick()) {
			return mistake{f, text} // it is about the thing, as in: group "north" not found
		}
		if f != nil {
			return mistake{f, f.words() + rest}
		}
	}
	for _, f := range form.fields {
		if cause := connectionCauses[f.name]; cause != nil && cause.MatchString(text) {
			return mistake{f, text}
		}
	}
	for _, f := range form.fields {
		typed := strings.TrimSpace(values.Get(f.name))
		if !f.isFixed() && !f.isTick() && typed != "" && strings.Contains(text, strconv.Quote(typed)) {
			return mistake{f, text}
		}
	}
	return mistake{text: text}
}

// named returns the field with the name that an error uses, or nil. "device type id" may also mean "type id" or "id".
func (form *pageForm) named(name string) *formField {
	words := plainWords(name)
	for first := range words {
		for _, f := range form.fields {
			names := append(strings.Split(f.get("data-called"), ","), f.name, f.words())
			if !f.isFixed() && slices.ContainsFunc(names, func(n string) bool { return slices.Equal(plainWords(n), words[first:]) }) {
				return f
			}
		}
	}
	return nil
}

func plainWords(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(c rune) bool { return strings.ContainsRune(" _.-", c) })
}

// words returns the field's label, without any remark that follows it.
func (f *formField) words() string {
	words := f.label.firstText()
	if f.has("aria-label") || words == "" {
		words = f.get("aria-label")
	}
	if end := strings.IndexAny(words, "(:,"); end > 0 {
		words = strings.TrimSpace(words[:end])
	}
	if words == "" {
		return f.name
	}
	return words
}

// mark shows escaped text at the field, and opens the folds that hide the field.
func (f *formField) mark(id, text string) {
	for _, fold := range f.folds {
		fold.toggle("open", true)
	}
	f.set("aria-invalid", "true")
	f.set("aria-describedby", id)
	f.content[len(f.content)-1].source += `<strong class="wrong" id="` + id + `">` + text + `</strong>`
}

// Sentence gives a message of ours a capital and a full stop.
func Sentence(s string) string {
	if s == "" {
		return s
	}
	c, n := utf8.DecodeRuneInString(s)
	s = string(unicode.ToUpper(c)) + s[n:]
	if !strings.ContainsRune(".!?", rune(s[len(s)-1])) {
		s += "."
	}
	return s
}
