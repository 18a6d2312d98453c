package console_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/ota/artifact"
)

// chosen returns the value of a form's list.
func chosen(form *html.Node, name string) string { return fillIn(form).values.Get(name) }

// firstShown returns the names of the fields that are in no fold of a form. Those of one name, such as ticks, are one field.
func firstShown(form *html.Node) (names []string) {
	for _, c := range controls(form) {
		shown := !has(c, "hidden")
		for around := range c.Ancestors() {
			if around == form {
				break
			}
			for _, list := range []string{"when", "does"} {
				if kinds, limited := attribute(around, "data-"+list); limited && !slices.Contains(strings.Fields(kinds), chosen(form, list)) {
					shown = false
				}
			}
			shown = shown && !has(around, "hidden") && around.Data != "details" && around.Data != "table"
		}
		name := valueOf(c, "name")
		if source := chosen(form, "source"); valueOf(form, "action") == "/routes" && source != "" { // see assets/fleet.css
			shown = shown && (name != "from" || source == "filter") && (name != "devices" || source == "picked")
		}
		if shown && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (f *fixture) withFirmware(t *testing.T) {
	t.Helper()
	firmware := artifact.Artifact{Org: f.first.Org.ID, Name: "firmware", Version: "2.4.0", Size: 1, SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("x")))}
	_, err := f.services.Artifacts.Push(t.Context(), f.admin, firmware, strings.NewReader("x"))
	require.OK(t, err)
}

// kindOfPage is the same for the pages of different things of one kind.
func kindOfPage(u *url.URL) string {
	kind := url.Values{}
	for name, values := range u.Query() {
		kind.Set(name, "")
		if slices.Contains([]string{"org", "show", "kind", "format", "when", "does"}, name) {
			kind[name] = values
		}
	}
	return u.Path + "?" + kind.Encode()
}

func TestEveryFormIsShort(t *testing.T) {
	const most = 7
	f := start(t)
	org, plain := "?org="+string(f.first.Org.ID), "?org="+string(f.plainOrg(t))
	f.withReading(t)
	f.withFirmware(t)
	for path, form := range map[string]string{
		"/groups":           "group=hall&name=Hall",
		"/alarms":           "name=Warm&channel=celsius&is=above&value=8",
		"/contacts/new":     "format=email&name=ops&address=ops@example.com&severity=low",
		"/automations/form": "name=on&when=days&days=mon&at=18:00&zone=UTC&does=command&command=on&devices=sensor-1",
		"/providers":        "name=corp&issuer=https://localhost:1&client=keepmq&roles=ops%3Dmember&claim=groups&scopes=profile+email",
	} {
		f.postQuery(t, path, form).is(t, http.StatusSeeOther)
	}
	board := f.importDashboard(t, `{"name": "Hall", "panels": [{"kind": "series", "sources": [{"channel": "celsius"}]}]}`)
	next := []string{"/" + org, "/" + plain, "/edge" + org + "&device=sensor-1", "/dashboards/panel" + org + "&id=" + board}
	for _, when := range []string{"days", "monthly", "once", "cron", "on_alarm", "on_clear"} {
		for _, does := range []string{"command", "state", "report"} {
			next = append(next, "/automations/form"+org+"&when="+when+"&does="+does)
		}
	}
	seen, forms := map[string]bool{}, 0
	for i := 0; i < len(next); i++ {
		u, err := url.Parse(next[i])
		require.OK(t, err)
		if !strings.HasPrefix(u.Path, "/") || strings.HasPrefix(u.Path, "/manual") || seen[kindOfPage(u)] {
			continue
		}
		seen[kindOfPage(u)] = true
		page := f.do(t, "GET", u.RequestURI()).document(t)
		for _, link := range elements(page, "a") {
			if !has(link, "download") {
				next = append(next, valueOf(link, "href"))
			}
		}
		for _, form := range elements(page, "form") {
			forms++
			if names := firstShown(form); len(names) > most {
				t.Errorf("%s first shows %d fields: %v", u, len(names), names)
			}
			for _, fold := range elements(form, ".fold") {
				if has(fold, "open") {
					t.Errorf("%s: %q is open although nothing is set in it", u, wordsOf(elements(fold, "summary")[0]))
				}
				if slices.ContainsFunc(controls(fold), func(c *html.Node) bool { return has(c, "required") }) {
					t.Errorf("%s: a folded field is required, so a browser would refuse the form without a word", u)
				}
			}
		}
	}
	if len(seen) < 100 || forms < 200 {
		t.Errorf("only %d pages with %d forms were found", len(seen), forms)
	}
}

// shows reports whether a field of that name can be seen.
func (a answer) shows(t *testing.T, name string) bool {
	t.Helper()
	return slices.ContainsFunc(controls(a.document(t)), func(c *html.Node) bool { return valueOf(c, "name") == name && !isFolded(c) })
}

func TestFoldOpensForAValueOrAMistake(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	const rule = "name=Warm&channel=celsius&is=above&value=8"
	refused := f.postQuery(t, "/alarms", rule+"&delay=soon").is(t, http.StatusUnprocessableEntity)
	if !refused.shows(t, "delay") || refused.shows(t, "after1") {
		t.Error("a mistake does not open exactly its fold")
	}
	f.postQuery(t, "/alarms", rule+"&delay=5+min").is(t, http.StatusSeeOther)
	if stored := f.page(t, "/alarm-rule?name=Warm&"); !stored.shows(t, "delay") || stored.shows(t, "after1") {
		t.Error("a value does not open exactly its fold")
	}
}

// The form sends the fields of all kinds, also of those that were filled in before another kind was chosen.
func TestAutomationKeepsOnlyTheChosenKinds(t *testing.T) {
	f := start(t)
	f.signIn(t)
	const all = "name=on&days=mon&monthly=3&once=2099-01-01&at=18:00&cron=0+6+*+*+*&zone=UTC&on_alarm=x&on_clear=x&period=week&decimal=comma" +
		"&report=x&devices=sensor-1&command=on&payload=1&expires=1+h&until_cleared=2"
	f.postQuery(t, "/automations/form", all+"&when=monthly&does=state").is(t, 422).says(t, "Desired values is missing")
	f.postQuery(t, "/automations/form", "name=on&when=days&days=mon&does=command&command=on&devices=sensor-1").is(t, 422).says(t, "Time is missing")
	next := f.postQuery(t, "/automations/form", all+`&when=monthly&does=state&state={"on":true}`).is(t, http.StatusSeeOther).header.Get("Location")
	next, _, _ = strings.Cut(next, "?")
	x, err := f.services.Automations.Get(t.Context(), f.admin, f.first.Org.ID, strings.TrimPrefix(next, "/automations/"))
	require.OK(t, err)
	if x.Monthly != 3 || x.State == "" || x.Days+x.Once+x.Cron+x.Command+x.Report != "" || !slices.Equal(x.Devices, []string{"sensor:sensor-1"}) {
		t.Errorf("stored: %+v", x.Definition)
	}
}
