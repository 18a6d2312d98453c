package pageform

import (
	"bytes"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

// A markup is a page that this server has rendered, as tokens. Those that are not edited stay byte for byte.
type markup []*token

type token struct {
	html.Token
	source string
}

func parseMarkup(page []byte) (all markup) {
	z := html.NewTokenizer(bytes.NewReader(page))
	for z.Next() != html.ErrorToken {
		source := string(z.Raw()) // Token overwrites it
		all = append(all, &token{z.Token(), source})
	}
	return all
}

func (m markup) bytes() (page []byte) {
	for _, t := range m {
		page = append(page, t.source...)
	}
	return page
}

// element returns the tokens from the start tag at i to the next end tag of that name.
func (m markup) element(i int) markup {
	length := slices.IndexFunc(m[i:], func(t *token) bool { return t.ends(m[i].Data) })
	return m[i : i+max(length, 0)+1]
}

// firstText returns the first words in an element, such as those of a label.
func (m markup) firstText() string {
	for _, t := range m {
		if text := strings.TrimSpace(t.Data); t.Type == html.TextToken && text != "" {
			return text
		}
	}
	return ""
}

// setContent replaces what is between the tags of an element by other markup.
func (m markup) setContent(source string) {
	for _, t := range m[1 : len(m)-1] {
		t.source = ""
	}
	end := m[len(m)-1]
	end.source = source + end.source
}

func (t *token) starts(names ...string) bool {
	return t.Type == html.StartTagToken && slices.Contains(names, t.Data)
}

func (t *token) ends(name string) bool { return t.Type == html.EndTagToken && t.Data == name }

func (t *token) has(key string) bool {
	return slices.ContainsFunc(t.Attr, func(a html.Attribute) bool { return a.Key == key })
}

func (t *token) get(key string) string {
	for _, a := range t.Attr {
		if a.Key == key {
			return a.Val
		}
	}
	return ""
}

func (t *token) set(key, value string) {
	if i := slices.IndexFunc(t.Attr, func(a html.Attribute) bool { return a.Key == key }); i >= 0 {
		t.Attr[i].Val = value
	} else {
		t.Attr = append(t.Attr, html.Attribute{Key: key, Val: value})
	}
	t.source = t.String()
}

// toggle adds or removes an attribute such as checked.
func (t *token) toggle(key string, on bool) {
	if on && !t.has(key) {
		t.set(key, "")
	}
	if !on && t.has(key) {
		t.Attr = slices.DeleteFunc(t.Attr, func(a html.Attribute) bool { return a.Key == key })
		t.source = t.String()
	}
}

// A pageForm is a form in a markup.
type pageForm struct {
	*token
	fields []*formField
	id     string // distinguishes it from the page's other forms, and from the same form for another item; see editForms
}

// A formField is a control with a name.
type formField struct {
	*token
	name    string
	content markup // its whole element
	label   markup // the element around it, if there is one
	folds   markup // the start tags of the details around it
}

func (m markup) forms() (all []*pageForm) {
	var form *pageForm
	var label, folds markup
	for i, t := range m {
		switch {
		case t.starts("form"):
			form = &pageForm{token: t}
			all = append(all, form)
		case t.ends("form"):
			form = nil
		case t.starts("label"):
			label = m.element(i)
		case t.ends("label"):
			label = nil
		case t.starts("details"):
			folds = append(slices.Clip(folds), t)
		case t.ends("details"):
			folds = folds[:max(len(folds)-1, 0)]
		case form != nil && t.starts("input", "select", "textarea", "button") && t.has("name"):
			f := &formField{token: t, name: t.get("name"), content: m[i : i+1], label: label, folds: folds}
			if t.Data != "input" {
				f.content = m.element(i)
			}
			form.fields = append(form.fields, f)
		}
	}
	return all
}

// isFixed reports whether the page sets the field's value, and not the person.
func (f *formField) isFixed() bool {
	return f.Data == "button" || f.get("type") == "hidden" || f.has("disabled")
}

func (f *formField) isTick() bool { return f.get("type") == "checkbox" || f.get("type") == "radio" }

// isSecret reports whether the field's value must never be sent back.
func (f *formField) isSecret() bool {
	return f.get("type") == "password" || f.get("type") == "file" || f.get("autocomplete") == "one-time-code" || f.has("data-secret")
}

// sentForm returns the form that has sent values to a path, or nil if the page no longer has it. If several
// forms match, it returns the one with the most of the posted fields.
func (m markup) sentForm(method, path string, values url.Values) (best *pageForm) {
	most := 0
	for _, form := range m.forms() {
		action, _, _ := strings.Cut(strings.ReplaceAll(form.get("action"), "#", "?"), "?")
		if form.get("method") != method || action != "" && action != path {
			continue
		}
		if n := form.fieldsIn(values); n > most {
			best, most = form, n
		}
	}
	return best
}

// fieldsIn counts the names that the form shares with values. It returns 0 if the form cannot have sent them.
func (form *pageForm) fieldsIn(values url.Values) int {
	shared, buttons := map[string]bool{}, map[string]bool{}
	for _, f := range form.fields {
		same := slices.Contains(values[f.name], f.get("value"))
		switch {
		case !values.Has(f.name):
		case f.Data == "button" && !same:
			buttons[f.name] = true
		case f.get("type") == "hidden" && !same && !f.has("data-from") && !strings.Contains(f.get("value"), "\n"):
			return 0 // it is about another thing, or about a newer version
		default:
			shared[f.name] = true
		}
	}
	for name := range buttons {
		if !shared[name] {
			return 0
		}
	}
	return len(shared)
}

// refill puts what was posted back into the form, except for secrets.
func (form *pageForm) refill(values url.Values) {
	seen := map[string]int{} // several fields may have one name
	for _, f := range form.fields {
		if f.has("disabled") {
			continue
		}
		sent, nth := values[f.name], seen[f.name]
		seen[f.name]++
		switch {
		case f.isFixed() || f.isSecret():
		case f.isTick():
			f.toggle("checked", slices.Contains(sent, f.get("value")) || !f.has("value") && len(sent) > 0)
		case nth >= len(sent):
		case f.has("multiple"):
			f.choose(sent...)
		case f.Data == "select":
			f.choose(sent[nth])
		case f.Data == "textarea":
			f.content.setContent("\n" + html.EscapeString(strings.ReplaceAll(sent[nth], "\r\n", "\n"))) // browsers drop a first line break
		default:
			f.toggle("data-at", false) // it is in the browser's time zone already
			if f.get("value") != sent[nth] {
				f.set("value", sent[nth])
			}
		}
	}
}

// unfold opens the Add button that the form is behind.
func (form *pageForm) unfold() {
	for _, f := range form.fields {
		for _, fold := range f.folds {
			if fold.get("class") == "add" {
				fold.toggle("open", true)
			}
		}
	}
}

// An option is one choice of a list.
type option struct {
	*token
	value, words string
}

func (f *formField) options() (all []option) {
	for i, t := range f.content {
		if !t.starts("option") {
			continue
		}
		o := option{token: t, value: t.get("value"), words: f.content.element(i).firstText()}
		if !t.has("value") {
			o.value = o.words
		}
		all = append(all, o)
	}
	return all
}

func (f *formField) choose(values ...string) {
	for _, o := range f.options() {
		o.toggle("selected", slices.Contains(values, o.value))
	}
}
