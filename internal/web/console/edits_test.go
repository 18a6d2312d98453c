package console_test

import (
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An openForm is a form of a page, with what a browser would send if nobody touched it.
type openForm struct {
	action string
	values url.Values
}

func addUntouched(values url.Values, n *html.Node) {
	name, named := attribute(n, "name")
	value, hasValue := attribute(n, "value")
	kind, _ := attribute(n, "type")
	_, checked := attribute(n, "checked")
	_, disabled := attribute(n, "disabled")
	switch {
	case !named || disabled || kind == "file":
	case kind == "checkbox" || kind == "radio":
		if !hasValue {
			value = "on"
		}
		if checked {
			values.Add(name, value)
		}
	case n.Data == "input":
		values.Add(name, value)
	case n.Data == "textarea" && n.FirstChild != nil:
		values.Add(name, n.FirstChild.Data)
	case n.Data == "textarea":
		values.Add(name, "")
	case n.Data == "select":
		first := true
		for option := range n.Descendants() {
			if _, selected := attribute(option, "selected"); option.Data == "option" && (first || selected) {
				value, first = optionValue(option), false
			}
		}
		values.Add(name, value)
	}
}

func optionValue(option *html.Node) string {
	if value, has := attribute(option, "value"); has {
		return value
	}
	return option.FirstChild.Data
}

// editForms returns the forms of a page that edit something.
func (a answer) editForms(t *testing.T) (all []openForm) {
	t.Helper()
	page, err := html.Parse(strings.NewReader(a.body))
	require.OK(t, err)
	for n := range page.Descendants() {
		if _, edits := attribute(n, "data-edits"); !edits {
			continue
		}
		form := openForm{values: url.Values{}}
		form.action, _ = attribute(n, "action")
		for field := range n.Descendants() {
			addUntouched(form.values, field)
		}
		all = append(all, form)
	}
	return all
}

// open returns the form with a field.
func (f *fixture) open(t *testing.T, page, field string) openForm {
	t.Helper()
	return f.do(t, "GET", page).is(t, http.StatusOK).formWith(t, field)
}

func (a answer) formWith(t *testing.T, field string) openForm {
	t.Helper()
	forms := a.editForms(t)
	i := slices.IndexFunc(forms, func(form openForm) bool { return form.values.Has(field) })
	if i < 0 {
		t.Fatalf("no form edits %s: %s", field, a.body)
	}
	return forms[i]
}

// save types into a form, as pairs of names and values, and sends it.
func (f *fixture) save(t *testing.T, form openForm, typed ...string) answer {
	t.Helper()
	values := maps.Clone(form.values)
	for pair := range slices.Chunk(typed, 2) {
		values.Set(pair[0], pair[1])
	}
	return f.post(t, form.action, values)
}

func TestOpenRuleKeepsAColleaguesChange(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	org := string(f.first.Org.ID)
	f.post(t, "/alarms", url.Values{"org": {org}, "do": {"create"}, "name": {"Warm"}, "channel": {"celsius"}, "above": {"18"}}).is(t, http.StatusSeeOther)
	page := "/alarm-rule?name=Warm&org=" + org
	old := f.open(t, page+"&done=saved", "value")
	f.save(t, f.open(t, page, "value"), "value", "14").is(t, http.StatusSeeOther)

	// A mistake shows the form again. That must not make the old limit the person's own.
	refused := f.save(t, old, "delay", "soon").is(t, http.StatusUnprocessableEntity).formWith(t, "value")
	f.save(t, f.open(t, page, "value"), "value", "13").is(t, http.StatusSeeOther)
	f.save(t, refused, "delay", "3 min").is(t, http.StatusSeeOther)
	if now := f.open(t, page, "value").values; now.Get("value") != "13" || now.Get("delay") == "" {
		t.Errorf("the rule is now %v", now)
	}

	conflict := f.save(t, old, "value", "20").is(t, http.StatusConflict).says(t, "You, in another window").says(t, "It is now: 13").omits(t, "Saved.")
	checkPage(t, "the conflict", conflict.body)
	f.save(t, conflict.formWith(t, "value")).is(t, http.StatusSeeOther)
	if now := f.open(t, page, "value").values; now.Get("value") != "20" || now.Get("delay") == "" {
		t.Errorf("after saving again, the rule is %v", now)
	}
}

func TestConflictNamesTheColleague(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	ctx, org := t.Context(), f.first.Org.ID
	_, err := f.registry.Devices.CreateGroup(ctx, f.admin, records.Group{Org: org, ID: "hall"})
	require.OK(t, err)
	old := f.open(t, "/groups/one?group=hall&org="+string(org), "name")
	colleague := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: f.joined(t, "Bea Brandt", rbac.Manager)}}
	_, err = f.registry.Devices.DescribeGroup(ctx, colleague, records.Group{Org: org, ID: "hall", Name: "Great hall"})
	require.OK(t, err)
	f.save(t, old, "name", "Small hall").is(t, http.StatusConflict).says(t, "Bea Brandt").says(t, "It is now: Great hall")

	require.OK(t, f.registry.Devices.DeleteGroup(ctx, colleague, org, "hall"))
	f.save(t, old, "name", "Small hall").is(t, http.StatusConflict).says(t, "was deleted")
}

func TestConflictDoesNotBlameASignIn(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	ctx, org := store.ForAll(t.Context()), f.first.Org.ID
	member := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: f.joined(t, "Ann Adler", rbac.Reader)}}
	colleague := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: f.joined(t, "Bea Brandt", rbac.Manager)}}
	old := f.open(t, "/members/"+member.Principal.ID+"?org="+string(org), "role")
	require.Value(f.registry.Members.SetMember(t.Context(), colleague, org, member.Principal.ID, members.MemberChange{Role: new("auditor")}))
	require.OK(t, f.db.Update(ctx, func(tx *store.Tx) error {
		n := people.NewSession{Purpose: people.ForConsole, Token: secret.New("her session"), By: "password"}
		_, err := people.InsertSession(ctx, f.registry.People, tx, member, n)
		return err
	}))
	f.save(t, old, "role", "member").is(t, http.StatusConflict).says(t, "Bea Brandt (person)").omits(t, "Ann Adler (person)")
}

// A form that is rendered differently each time would always be in conflict.
func TestEveryEditFormHasAStampThatHolds(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	found := 0
	for address, download := range f.personalAddresses(t) {
		if path, _, _ := strings.Cut(address, "?"); download || path == "/events" || path == "/numbers/live" {
			continue
		}
		for i := range f.do(t, "GET", address).editForms(t) {
			found++
			form := f.do(t, "GET", address).editForms(t)[i]
			if a := f.save(t, form); !form.values.Has("shown") || a.status == http.StatusConflict {
				t.Errorf("%s: the form for %s has the stamp %q, and is answered with %d", address, form.action, form.values.Get("shown"), a.status)
			}
		}
	}
	if found < 12 {
		t.Errorf("only %d forms are found", found)
	}
}

var (
	templateForm = regexp.MustCompile(`(?s)<form method="post".*?</form>`)
	savesButton  = regexp.MustCompile(`<button[^>]*>(?:\{\{[^}]*\}\})?(?:Save|[^<]*\{\{else\}\}Save)`)
)

// These need no stamp. They set a value without showing the present one, or their handler writes only what has changed.
var writesOnlyWhatIsTyped = []string{"/limits", "/limits/client", "/dashboards/exchanges", "/account/address", "/devices/edit"}

func TestEveryFormThatSavesIsProtected(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("templates/*.html")
	require.OK(t, err)
	parts, err := filepath.Glob("templates/parts/*.html")
	require.OK(t, err)
	for _, name := range append(pages, parts...) {
		source, err := os.ReadFile(name)
		require.OK(t, err)
		for _, form := range templateForm.FindAllString(string(source), -1) {
			protected := strings.Contains(form, "data-edits") || strings.Contains(form, `name="version"`)
			exempt := slices.ContainsFunc(writesOnlyWhatIsTyped, func(action string) bool { return strings.Contains(form, `action="`+action+`"`) })
			if savesButton.MatchString(form) && !protected && !exempt {
				t.Errorf("%s: a form that saves needs data-edits, or a version of its own: %.100s", name, form)
			}
		}
	}
}
