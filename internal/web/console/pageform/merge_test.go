package pageform

import (
	"fmt"
	"html"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
)

// A thing has one value for each kind of field.
type thing map[string]string

var thingFields = []string{"text", "area", "list", "radio", "tick", "several", "row1", "row2"}

func (x thing) page() []byte {
	on := func(name, value, word string) string {
		if x[name] == value {
			return word
		}
		return ""
	}
	return fmt.Appendf(nil, `<main><form method="post" action="/t" data-edits><input type="hidden" name="id" value="1">
<label>Text<input name="text" value="%s"></label><textarea name="area">
%s</textarea><input type="password" name="secret">
<select name="list"><option value="">None</option><option %s>a</option><option value="b" %s>Bee</option></select>
<input type="radio" name="radio" value="" %s><input type="radio" name="radio" value="a" %s><input type="radio" name="radio" value="b" %s>
<input type="checkbox" name="tick" value="a" %s><select name="several" multiple><option %s>a</option></select>
<input name="row" value="%s"><input name="row" value="%s"><button name="do" value="save">Save</button></form></main>`,
		html.EscapeString(x["text"]), html.EscapeString(x["area"]), on("list", "a", "selected"), on("list", "b", "selected"),
		on("radio", "", "checked"), on("radio", "a", "checked"), on("radio", "b", "checked"), on("tick", "a", "checked"), on("several", "a", "selected"),
		x["row1"], x["row2"])
}

// sentBy returns what a browser sends from a page with a stamp, if the form has x.
func (x thing) sentBy(stamped []byte) url.Values {
	values := url.Values{"id": {"1"}, "row": {x["row1"], x["row2"]}, "secret": {"typed"}, "area": {strings.ReplaceAll(x["area"], "\n", "\r\n")}}
	for _, name := range []string{"text", "list", "radio"} {
		values.Set(name, x[name])
	}
	for _, name := range []string{"tick", "several"} {
		if x[name] != "" {
			values.Set(name, x[name])
		}
	}
	for _, f := range parseMarkup(stamped).forms()[0].fields {
		if f.name == stampField {
			values.Set(stampField, f.get("value"))
		}
	}
	return values
}

func thingIn(values url.Values) thing {
	x := thing{"row1": values["row"][0], "row2": values["row"][1]}
	for _, name := range thingFields[:6] {
		x[name] = strings.ReplaceAll(values.Get(name), "\r\n", "\n")
	}
	return x
}

func (x thing) changed(random *rand.Rand, percent int) thing {
	y := thing{}
	for _, name := range thingFields {
		choices := []string{"", "a", "b"}
		switch name {
		case "tick", "several":
			choices = choices[:2]
		case "text":
			choices = append(choices, `"<&>" ä`)
		case "area":
			choices = append(choices, "\ntwo\n</textarea> lines\n")
		}
		y[name] = x[name]
		if random.IntN(100) < percent {
			y[name] = choices[random.IntN(len(choices))]
		}
	}
	return y
}

func stamped(x thing) []byte {
	return Stamp(x.page(), x.page(), Source{Page: "/t?a=1.2", At: time.Now()}, nil)
}

func TestMergeLikeAPlainThreeWayMerge(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 2000 {
		shown := thing{}.changed(random, 100)
		typed, stored := shown.changed(random, 30), shown.changed(random, 30)
		want, conflicts := thing{}, false
		for _, name := range thingFields {
			want[name] = typed[name]
			if typed[name] == shown[name] {
				want[name] = stored[name]
			}
			conflicts = conflicts || want[name] != stored[name] && stored[name] != shown[name]
		}
		values := typed.sentBy(stamped(shown))
		conflict := Merge(values, stored.page())
		if got := thingIn(values); (conflict != nil) != conflicts || fmt.Sprint(got) != fmt.Sprint(want) || values.Get("secret") != "typed" {
			t.Fatalf("shown %q, typed %q, stored %q: got %q and conflict %v", shown, typed, stored, got, conflict)
		}
	}
}

func TestSavingAgainDecidesAConflict(t *testing.T) {
	shown, typed, stored := thing{"list": "a"}, thing{"text": "mine"}, thing{"text": "<theirs>", "list": "b", "row1": "x"}
	values := typed.sentBy(stamped(shown))
	from, _ := SourceOf(values)
	page := Stamp(Merge(values, stored.page()).Show(stored.page(), values, "Ann <a>"), stored.page(), from, nil)
	for _, want := range []string{"Ann &lt;a&gt; changed the same field", "It is now: &lt;theirs&gt;", "It is now: Bee", `value="mine"`, `value="x"`} {
		if !strings.Contains(string(page), want) {
			t.Errorf("%s is missing from %s", want, page)
		}
	}
	again := thingIn(values).sentBy(page)
	if conflict := Merge(again, stored.page()); conflict != nil || again.Get("text") != "mine" || from.Page != "/t?a=1.2" {
		t.Errorf("saving again gives %v and conflict %v, from %s", again, conflict, from.Page)
	}
}

func TestFormWithOtherFieldsIsNotMerged(t *testing.T) {
	x := thing{"text": "a"}
	for _, change := range [][2]string{
		{`<input name="row"`, `<input name="row"><input name="row"`},
		{`name="id" value="1"`, `name="id" value="2"`},
		{" data-edits", ""},
	} {
		stored := []byte(strings.Replace(string(x.page()), change[0], change[1], 1))
		if Merge(x.sentBy(stamped(x)), stored) == nil {
			t.Errorf("it is merged with %s", stored)
		}
	}
	values := x.sentBy(stamped(x))
	stored := strings.Replace(string(x.page()), "<button", `<input type="checkbox" name="tick" value="new" checked><button`, 1)
	if Merge(values, []byte(stored)) != nil || !slices.Equal(values["tick"], []string{"new"}) {
		t.Errorf("a new tick is lost: %v", values)
	}
}

func TestTwoFormsForOneThing(t *testing.T) {
	const second = `<form method="post" action="/t" data-edits><input type="hidden" name="id" value="1"><input name="other"></form>`
	page := append(thing{"text": "a"}.page(), second...)
	values := thing{"text": "b"}.sentBy(Stamp(page, page, Source{Page: "/t"}, nil))
	if Merge(values, page) != nil {
		t.Error("the first form is compared with the second")
	}
}

func FuzzMerge(f *testing.F) {
	f.Add(thing{"text": "a"}.sentBy(stamped(thing{})).Encode(), "b")
	f.Fuzz(func(t *testing.T, sent, text string) {
		values, _ := url.ParseQuery(sent) // it returns what it could read
		stored := thing{"text": text, "area": text}.page()
		conflict := Merge(values, stored)
		if conflict == nil {
			return
		}
		for _, token := range parseMarkup(conflict.Show(stored, values, text)) {
			if token.starts("script") || token.has("onfocus") {
				t.Fatalf("%q and %q have made %s", sent, text, token.source)
			}
		}
	})
}
