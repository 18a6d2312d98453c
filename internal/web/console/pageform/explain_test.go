package pageform

import (
	"html"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

const forms = `<form method="post" action="/g"><input type="hidden" name="row" value="1"><input name="name" value="other"></form>
<form method="post" action="/g"><input type="hidden" name="row" value="2">
<label>Short name<input name="id"></label><label>Name<input name="name"></label><label>Password<input name="password" type="password"></label>
<details><label>Size (bytes)<input name="size" data-kind="whole"></label></details><textarea name="text">old</textarea>
<select name="mode"><option value="a" selected>A</option><option value="b">B</option></select><input type="checkbox" name="on" checked></form>`

func explained(reason, typed string) []byte {
	values := url.Values{"row": {"2"}, "id": {typed}, "name": {typed}, "text": {typed}, "password": {"hunter2"}, "size": {"big"}, "mode": {"b"}}
	checks := Checks{"whole": func(field, _ string) error { return errs.E(errs.Invalid, "%s must be whole", field) }}
	return Explain([]byte(`<p role="alert">`+html.EscapeString(reason)+`</p>`+forms), "/g", values, checks)
}

func TestMistakesAreAtTheirFields(t *testing.T) {
	page := string(explained("group id must have no space; use a hyphen; name is too long (--name); see keepmq manual choose-devices", "a b"))
	for _, want := range []string{
		`name="id" value="a b" aria-invalid="true" aria-describedby="wrong-0">`,
		`id="wrong-0">Short name must have no space; use a hyphen.<`,
		`id="wrong-1">Name is too long; see <a href="/manual/choose-devices"`,
		`id="wrong-2">Size must be whole.<`,
		`<details open`, `value="other">`, "\na b</textarea>", `value="b" selected`, `name="on">`,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("%s is missing from %s", want, page)
		}
	}
	if strings.Contains(page, "hunter2") {
		t.Error("the password was sent back")
	}
}

func TestMistakesThatDoNotBeginWithAName(t *testing.T) {
	for reason, want := range map[string]string{
		"text[1]: it is no address":                     `</textarea><strong class="wrong" id="wrong-0">Text, number 2: it is`,
		`password authentication failed for user "ann"`: `type="password" aria-invalid`,
	} {
		if page := string(explained(reason, "ann")); !strings.Contains(page, want) {
			t.Errorf("%s is missing from %s", want, page)
		}
	}
}

// Whatever was typed stays text.
func FuzzExplain(f *testing.F) {
	f.Add(`name "<script>" is taken`, `"></textarea><script>`)
	f.Add("; ; id: ", `" onfocus="x`)
	f.Fuzz(func(t *testing.T, reason, typed string) {
		for _, token := range parseMarkup(explained(reason, typed)) {
			known := token.starts("p", "a", "br", "strong", "form", "input", "label", "details", "textarea", "select", "option")
			if token.starts(token.Data) && !known || token.has("onfocus") {
				t.Fatalf("%q and %q have made %s", reason, typed, token.source)
			}
		}
	})
}
