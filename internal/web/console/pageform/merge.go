package pageform

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/html"
)

// A form with the attribute data-edits shows a stored thing, and its handler writes all of its fields back. So a save
// is a three-way merge, as in a version control system. The form carries a stamp with digests of the values that it
// was shown with. When it is sent, its page is rendered again, and each field is compared in all three:
//
//	shown   sent   stored now   what the handler gets
//	18      18     14           14: the person has not touched it
//	1 min   3 min  1 min        3 min
//	Warm    Hot    Cellar       nothing; the person sees the conflict, and may save again
//
// It is a conflict too if the form has other fields by now, since the values may then belong to other rows.
// Checkboxes are exempt from that: each is a value of its own, which is absent unless it is ticked.

// stampField is the hidden field that has the stamp.
const stampField = "shown"

// A Source says where and when a form was shown.
type Source struct {
	Page string // an address
	At   time.Time
}

// A stamp describes a form as it was shown.
type stamp struct {
	Source
	form    string            // a digest of the id that distinguishes it from the page's other forms
	action  string            // of the form; it is not sent along
	layout  string            // a digest of its fields' names and hidden values
	digests map[string]string // of its values, by the digests of their keys
}

const digestLength = 8

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:digestLength]
}

func (s stamp) String() string {
	var values strings.Builder
	for _, key := range slices.Sorted(maps.Keys(s.digests)) {
		values.WriteString(key + s.digests[key])
	}
	return strings.Join([]string{strconv.FormatInt(s.At.Unix(), 10), s.form, s.layout, values.String(), s.Page}, ".")
}

func parseStamp(text string) (s stamp, ok bool) {
	parts := strings.SplitN(text, ".", 5)
	if len(parts) != 5 || len(parts[3])%(2*digestLength) != 0 {
		return stamp{}, false
	}
	seconds, err := strconv.ParseInt(parts[0], 10, 64)
	s = stamp{Source: Source{parts[4], time.Unix(seconds, 0)}, form: parts[1], layout: parts[2], digests: map[string]string{}}
	for rest := parts[3]; rest != ""; rest = rest[2*digestLength:] {
		s.digests[rest[:digestLength]] = rest[digestLength : 2*digestLength]
	}
	return s, err == nil
}

// SourceOf returns the Source of the form that has sent values, if that was stamped.
func SourceOf(values url.Values) (Source, bool) {
	s, ok := parseStamp(values.Get(stampField))
	return s.Source, ok
}

// A slot is one value of a form: the nth of a name, or whether a value is ticked.
type slot struct {
	field  *formField
	nth    int
	ticks  bool
	option string // what it sends if it is ticked
	value  string // as shown; with ticks, "" or "on"
}

func (s slot) key() string {
	if s.ticks {
		return digest(s.field.name + "=" + s.option)
	}
	return digest(s.field.name + "#" + strconv.Itoa(s.nth))
}

// sentIn returns the slot's value in what was sent.
func (s slot) sentIn(values url.Values) string {
	sent := values[s.field.name]
	switch {
	case s.ticks:
		return tick(slices.Contains(sent, s.option))
	case s.nth < len(sent):
		return strings.ReplaceAll(sent[s.nth], "\r\n", "\n")
	}
	return ""
}

// restoreIn replaces what was sent by the value that is shown.
func (s slot) restoreIn(values url.Values) {
	name := s.field.name
	switch {
	case s.ticks && s.value != "":
		values.Add(name, s.option)
	case s.ticks:
		values[name] = slices.DeleteFunc(values[name], func(v string) bool { return v == s.option })
	case s.nth < len(values[name]):
		values[name][s.nth] = s.value
	default:
		values.Add(name, s.value)
	}
	if len(values[name]) == 0 {
		values.Del(name)
	}
}

func tick(on bool) string {
	if on {
		return "on"
	}
	return ""
}

// slots returns the values that a person can change, except for secrets.
func (form *pageForm) slots() (all []slot) {
	seen, radios := map[string]int{}, map[string]int{}
	for _, f := range form.fields {
		if f.has("disabled") || f.Data == "button" {
			continue
		}
		switch {
		case f.get("type") == "checkbox":
			all = append(all, slot{field: f, ticks: true, option: f.tickValue(), value: tick(f.has("checked"))})
		case f.get("type") == "radio":
			if _, known := radios[f.name]; !known {
				radios[f.name] = len(all)
				all = append(all, slot{field: f})
			}
			if f.has("checked") {
				all[radios[f.name]].value = f.tickValue()
			}
		case f.has("multiple"):
			for _, o := range f.options() {
				all = append(all, slot{field: f, ticks: true, option: o.value, value: tick(o.has("selected"))})
			}
		default:
			if !f.isFixed() && !f.isSecret() {
				all = append(all, slot{field: f, nth: seen[f.name], value: f.shownValue()})
			}
			seen[f.name]++
		}
	}
	return all
}

func (f *formField) tickValue() string {
	if f.has("value") {
		return f.get("value")
	}
	return "on"
}

// shownValue returns what a text field or a list sends if nobody touches it.
func (f *formField) shownValue() (value string) {
	switch f.Data {
	case "select":
		for i, o := range f.options() {
			if i == 0 || o.has("selected") {
				value = o.value
			}
		}
		return value
	case "textarea":
		if t := f.content[min(1, len(f.content)-1)]; t.Type == html.TextToken {
			return strings.TrimPrefix(t.Data, "\n") // as browsers do
		}
		return ""
	}
	return f.get("value")
}

// subject says where a form is sent, and what it is about.
func (form *pageForm) subject() string {
	words := []string{form.get("action")}
	for _, f := range form.fields {
		if f.get("type") == "hidden" && f.name != stampField && !f.has("data-from") {
			words = append(words, f.name, f.get("value"))
		}
	}
	return strings.Join(words, "\x00")
}

func (form *pageForm) stamp(from Source) stamp {
	s := stamp{Source: from, form: form.id, action: form.get("action"), digests: map[string]string{}}
	var names []string
	for _, x := range form.slots() {
		if !x.ticks {
			names = append(names, x.field.name)
		}
		if x.value != "" {
			s.digests[x.key()] = digest(x.value)
		}
	}
	s.layout = digest(strings.Join(names, "\x00"))
	return s
}

// shows reports whether a slot had this value when the form was shown.
func (s stamp) shows(x slot, value string) bool {
	shown, hadValue := s.digests[x.key()]
	if !hadValue {
		return value == ""
	}
	return shown == digest(value)
}

// editForms returns the forms that edit something, with their ids.
func (m markup) editForms() []*pageForm {
	forms := slices.DeleteFunc(m.forms(), func(form *pageForm) bool { return !form.has("data-edits") })
	seen := map[string]int{} // several may edit parts of one thing
	for _, form := range forms {
		subject := form.subject()
		form.id = digest(subject + strconv.Itoa(seen[subject]))
		seen[subject]++
	}
	return forms
}

// Edits reports whether a page may have a form that needs a stamp.
func Edits(page []byte) bool { return bytes.Contains(page, []byte(" data-edits")) }

// Stamp adds a stamp to each form that edits something. The values come from the same form in stored, which is the page as
// rendered from the database alone. It differs from page if page shows typed input, as after a mistake. If stored lacks a form,
// such as one that confirms a preview, that form continues the form that has sent values. The parameter values may be nil.
func Stamp(page, stored []byte, from Source, values url.Values) []byte {
	stamps := map[string]stamp{}
	for _, form := range parseMarkup(stored).editForms() {
		s := form.stamp(from)
		stamps[s.form] = s
	}
	sent, _ := parseStamp(values.Get(stampField))
	m := parseMarkup(page)
	for _, form := range m.editForms() {
		s, found := stamps[form.id]
		if !found && stamps[sent.form].action == form.get("action") {
			s, found = stamps[sent.form]
		}
		if found {
			// After Back, a browser would put old values into the new page. They would be mistaken for the person's changes.
			form.set("autocomplete", "off")
			form.source += `<input type="hidden" name="` + stampField + `" value="` + html.EscapeString(s.String()) + `">`
		}
	}
	return m.bytes()
}

// A Conflict says why a form cannot be merged.
type Conflict struct {
	fields []conflictField // that both have changed; none: the form as a whole is no longer the same
}

type conflictField struct{ key, stored string }

// Merge replaces the values that the person has not touched with those of the form in stored, which is the
// form's Source page as it is now. If there is a Conflict, nothing may be saved.
func Merge(values url.Values, stored []byte) *Conflict {
	shown, _ := parseStamp(values.Get(stampField))
	forms := parseMarkup(stored).editForms()
	i := slices.IndexFunc(forms, func(form *pageForm) bool { return form.id == shown.form })
	if i < 0 || forms[i].stamp(shown.Source).layout != shown.layout {
		return new(Conflict)
	}
	var conflict Conflict
	for _, x := range forms[i].slots() {
		switch sent := x.sentIn(values); {
		case sent == x.value || shown.shows(x, x.value):
		case shown.shows(x, sent):
			x.restoreIn(values)
		default:
			conflict.fields = append(conflict.fields, conflictField{x.key(), x.storedWords()})
		}
	}
	if len(conflict.fields) == 0 {
		return nil
	}
	return &conflict
}

// storedWords returns the slot's value as a person reads it.
func (s slot) storedWords() string {
	for _, o := range s.field.options() {
		if o.value == s.value {
			return o.words
		}
	}
	return s.value
}

// Show returns the stored page with the conflict marked. If the form is still the same, it has the merged values, so that
// saving it again confirms them. The parameter who names the author of the other change, as the beginning of a sentence.
func (c *Conflict) Show(stored []byte, values url.Values, who string) []byte {
	m := parseMarkup(stored)
	text := who + " changed this while your form was open. Nothing was saved. The page now shows the present state; enter your change again."
	if len(c.fields) > 0 {
		text = who + " changed the same field while your form was open. Nothing was saved. Check the marked fields, and save again to keep your values."
		c.mark(m, values)
	}
	if i := slices.IndexFunc(m, func(t *token) bool { return t.starts("main") }); i >= 0 {
		m[i].source += `<p role="alert" class="warning">` + html.EscapeString(text) + `</p>`
	}
	return m.bytes()
}

func (c *Conflict) mark(m markup, values url.Values) {
	shown, _ := parseStamp(values.Get(stampField))
	for _, form := range m.editForms() {
		if form.id != shown.form {
			continue
		}
		slots := form.slots()
		form.refill(values)
		for n, f := range c.fields {
			text := "It is now empty."
			if f.stored != "" {
				text = "It is now: " + f.stored
			}
			at := slices.IndexFunc(slots, func(x slot) bool { return x.key() == f.key })
			slots[at].field.mark("changed-"+strconv.Itoa(n), html.EscapeString(text))
		}
	}
}
