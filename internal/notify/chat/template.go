package chat

import (
	"cmp"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// TemplateNames lists the placeholders of a template, which are written like {{title}}.
// Those from "state" on come from Message.Fields. One without a value becomes empty.
var TemplateNames = []string{
	"title", "text", "link", "acknowledge", "key", "time",
	"state", "severity", "org", "rule", "device", "channel", "value", "unit", "count",
	"name", "groups", "latest", "local_time", "escalated",
}

const (
	jsonType = "application/json"
	formType = "application/x-www-form-urlencoded"
	textType = "text/plain"

	maxTemplate      = 8192 // bytes
	maxPlaceholders  = 50
	maxValue         = 2000 // characters of one placeholder's value
	maxAuthorization = 4096
)

var (
	placeholder = regexp.MustCompile(`\{\{ *[\w.-]+ *\}\}`)
	headerValue = regexp.MustCompile(`^[ -~]*$`)

	// jsonString matches a string of valid JSON, with the colon if it is a key.
	jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"\s*:?`)

	// jsonStart recognises a form's field that holds JSON, such as payload={"text": "{{title}}"}.
	jsonStart = regexp.MustCompile(`^\s*[\[{][\[{\s]*"`)
)

func placeholderName(match string) string { return strings.Trim(match, "{ }") }

func checkTemplate(d Destination) error {
	if len(d.Token) > maxAuthorization || !headerValue.MatchString(d.Token) {
		return errs.E(errs.Invalid, `token must be an Authorization header, such as "Bearer KEY": one line of up to %d ASCII characters`, maxAuthorization)
	}
	if strings.Contains(d.URL, "{{") {
		return errs.E(errs.Invalid, "url cannot have placeholders; put them in the template")
	}
	_, err := template(d, Message{}) // no error depends on the message
	return err
}

// template fills in d's template. The values are untrusted, and cannot change the body's structure.
func template(d Destination, m Message) (Request, error) {
	if d.Template == "" {
		return Request{}, errs.E(errs.Invalid, `template is required: the body to send, such as {"text": "{{title}}"}`)
	}
	if len(d.Template) > maxTemplate {
		return Request{}, errs.E(errs.Invalid, "template has %d bytes; shorten it to %d", len(d.Template), maxTemplate)
	}
	if !safetext.IsMultiline(d.Template, maxTemplate) {
		return Request{}, errs.E(errs.Invalid, "template must be text without control characters; save it as UTF-8")
	}
	f := filler{message: m}
	var body string
	var err error
	contentType := cmp.Or(d.ContentType, jsonType)
	switch contentType {
	case jsonType:
		body, err = f.json(d.Template)
	case formType:
		body, err = f.form(d.Template)
	case textType:
		contentType += "; charset=utf-8"
		body, err = f.text(d.Template)
	default:
		err = errs.E(errs.Invalid, "content_type must be %s, %s or %s, without parameters", jsonType, formType, textType)
	}
	if err != nil {
		return Request{}, err
	}
	header := map[string]string{"Content-Type": contentType}
	if d.Token != "" {
		header["Authorization"] = d.Token
	}
	return Request{Body: body, Header: header}, nil
}

// A filler replaces the placeholders of one template.
type filler struct {
	message Message
	count   int // placeholders so far, over all fields of a form
}

// fill replaces in one pass, so that a value which looks like a placeholder stays as it is.
func (f *filler) fill(text string, escape func(string) string) (string, error) {
	names := strings.Join(TemplateNames, ", ")
	for _, match := range placeholder.FindAllString(text, -1) {
		if !slices.Contains(TemplateNames, placeholderName(match)) {
			return "", errs.E(errs.Invalid, "template has the unknown placeholder %.40s; use one of %s", match, names)
		}
		f.count++
	}
	if f.count > maxPlaceholders {
		return "", errs.E(errs.Invalid, "template has more than %d placeholders; remove some", maxPlaceholders)
	}
	if strings.Contains(placeholder.ReplaceAllString(text, " "), "{{") {
		return "", errs.E(errs.Invalid, "template has a {{ that starts no placeholder; there are no conditions or filters, only {{NAME}} with one of %s", names)
	}
	return placeholder.ReplaceAllStringFunc(text, func(match string) string {
		return escape(f.value(placeholderName(match)))
	}), nil
}

func (f *filler) value(name string) string {
	m := f.message
	untrusted := m.Fields[name]
	switch name {
	case "link":
		return m.Link
	case "acknowledge":
		return m.Acknowledge
	case "key":
		return m.Key
	case "time":
		if m.Time.IsZero() {
			return ""
		}
		return m.Time.UTC().Format(time.RFC3339)
	case "title":
		untrusted = m.Title
	case "text":
		untrusted = m.Text
	}
	return fit(Inert(untrusted), maxValue, verbatim) // the receiver is often a chat
}

func (f *filler) text(text string) (string, error) {
	return f.fill(text, func(s string) string { return s })
}

// json requires the template to be valid JSON as it is written. In valid JSON, "{{" occurs
// only inside a string and never within an escape, so any escaped value keeps it valid.
func (f *filler) json(text string) (string, error) {
	if err := json.Unmarshal([]byte(text), new(json.RawMessage)); err != nil {
		return "", errs.E(errs.Invalid, `template is not valid JSON (%v); put placeholders inside quotes, as in "{{value}}", or change the content type`, err)
	}
	for _, s := range jsonString.FindAllString(text, -1) {
		if strings.HasSuffix(s, ":") && strings.Contains(s, "{{") {
			return "", placeholderInName()
		}
	}
	return f.fill(text, func(s string) string {
		quoted, _ := json.Marshal(s) // a string always encodes
		return string(quoted[1 : len(quoted)-1])
	})
}

func (f *filler) form(text string) (string, error) {
	form, err := url.ParseQuery(text)
	if err != nil {
		return "", errs.E(errs.Invalid, "template must be a form such as a={{title}}&b={{text}}; write %%25 for a percent sign and %%3B for a semicolon")
	}
	for name, values := range form {
		if strings.Contains(name, "{{") {
			return "", placeholderInName()
		}
		for i, value := range values {
			fill := f.text
			if jsonStart.MatchString(value) {
				fill = f.json
			}
			values[i], err = fill(value)
			if err != nil {
				return "", err
			}
		}
	}
	return form.Encode(), nil
}

// placeholderInName is the error for a template that would let a device choose which field it sets.
func placeholderInName() error {
	return errs.E(errs.Invalid, "template has a placeholder in a field's name; move it into a value")
}
