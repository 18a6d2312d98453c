package console_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/keepmq/keepmq/internal/base/require"
)

func (a answer) document(t *testing.T) *html.Node {
	t.Helper()
	document, err := html.Parse(strings.NewReader(a.body))
	require.OK(t, err)
	return document
}

func has(n *html.Node, key string) bool {
	_, found := attribute(n, key)
	return found
}

func valueOf(n *html.Node, key string) string {
	value, _ := attribute(n, key)
	return value
}

// elements returns those below n that have one of these tags, or of these classes after a dot.
func elements(n *html.Node, names ...string) (all []*html.Node) {
	for d := range n.Descendants() {
		named := func(class string) bool { return slices.Contains(names, "."+class) }
		if d.Type == html.ElementNode && (slices.Contains(names, d.Data) || slices.ContainsFunc(strings.Fields(valueOf(d, "class")), named)) {
			all = append(all, d)
		}
	}
	return all
}

func wordsOf(n *html.Node) string {
	var text strings.Builder
	for d := range n.Descendants() {
		if d.Type == html.TextNode {
			text.WriteString(d.Data)
		}
	}
	return strings.TrimSpace(text.String())
}

// isFolded reports whether n is hidden, or in a closed fold.
func isFolded(n *html.Node) bool {
	for around := range n.Ancestors() {
		if has(around, "hidden") || around.Data == "details" && !has(around, "open") {
			return true
		}
	}
	return false
}

// controls returns what a person can fill in below n.
func controls(n *html.Node) []*html.Node {
	return slices.DeleteFunc(elements(n, "input", "select", "textarea"), func(c *html.Node) bool { return valueOf(c, "type") == "hidden" })
}

// notLists are the pages of the navigation on which nothing is added: settings, reports and tools.
var notLists = []string{
	"/", "/connect", "/refusals", "/devices/state", "/users/rules", "/dashboards/channels", "/topics", "/clients", "/clients/receivers", "/live",
	"/retained", "/alerts", "/credentials", "/settings/policies", "/settings/networks", "/compliance", "/settings", "/configuration", "/usage",
	"/stats", "/settings/encryption", "/audit", "/people", "/backups", "/server/keys", "/server/mail", "/cluster",
	"/devices", // it has its own head, with the counts
}

// tools are the pages that list nothing, and are there for their forms.
var tools = []string{"/settings", "/server/keys", "/live"}

// listsWithoutButton get their entries from elsewhere, which their empty state explains.
var listsWithoutButton = []string{"/devices/jobs", "/tunnels"}

func TestEveryListFollowsThePattern(t *testing.T) {
	f := start(t)
	org, plain := "?org="+string(f.first.Org.ID), "?org="+string(f.plainOrg(t))
	f.withReading(t)
	pages := []string{"/alarms/mutes" + org, "/devices/jobs/commands" + org, "/users" + plain, "/login-service" + plain, "/devices/types" + plain}
	for address := range f.navigable(t) {
		pages = append(pages, address)
	}
	for _, address := range pages {
		path, _, _ := strings.Cut(address, "?")
		page := elements(f.do(t, "GET", address).is(t, http.StatusOK).document(t), "main")[0]
		for _, form := range elements(page, "form") {
			isEmpty := valueOf(form, "method") != "get" && !has(form, "data-edits") && len(controls(form)) > 0
			if isEmpty && !isFolded(form) && !slices.Contains(tools, path) {
				t.Errorf("%s has an empty form for %q standing open", address, valueOf(form, "action"))
			}
		}
		if slices.Contains(notLists, path) {
			continue
		}
		heads := elements(page, ".list-head")
		if len(heads) != 1 {
			t.Errorf("%s does not begin with the part \"list head\"", address)
			continue
		}
		if words := wordsOf(elements(heads[0], "p")[0]); !strings.HasSuffix(words, ".") || strings.Contains(words, ". ") {
			t.Errorf("%s is not described in one sentence: %q", address, words)
		}
		buttons := slices.DeleteFunc(elements(heads[0], ".primary"), func(n *html.Node) bool { return n.Data == "button" })
		if len(buttons) != 1 && !slices.Contains(listsWithoutButton, path) {
			t.Errorf("%s has %d Add buttons", address, len(buttons))
		}
		explained := slices.ContainsFunc(elements(page, ".empty"), func(n *html.Node) bool { return len(elements(n, "h2", "p")) >= 2 })
		if len(elements(page, "tbody", ".chosen")) == 0 && !explained {
			t.Errorf("%s lists nothing, and does not say what it is for", address)
		}
	}
}

// Also a refusal that names no field, such as that of a name that is taken.
func TestRefusedFormComesBackOpen(t *testing.T) {
	f := start(t)
	f.signIn(t)
	f.withReading(t)
	for _, tt := range []struct{ path, form, field string }{
		{"/groups", "group=north&description=typed&where=%3D", "description"},
		{"/devices/types/make", "type=sensor&class=Device&description=typed", "description"},
		{"/bridges", "name=typed&address=nowhere&qos=1", "name"},
		{"/alarms", "name=typed&channel=celsius", "name"},
		{"/alarms/mutes", "comment=typed&for=1+h&rule=none", "comment"},
		{"/devices/jobs/commands", "name=typed", "name"},
		{"/edge/fleets", "do=apply&name=typed&priority=0&text=x", "name"},
		{"/limits", "limit=org.connections&value=typed", "value"},
	} {
		page := f.postQuery(t, tt.path, tt.form).is(t, http.StatusUnprocessableEntity).document(t)
		typed := func(c *html.Node) bool {
			return valueOf(c, "name") == tt.field && valueOf(c, "value") == "typed" && !isFolded(c)
		}
		if !slices.ContainsFunc(controls(page), typed) {
			form, _ := url.ParseQuery(tt.form)
			t.Errorf("%s does not show what was typed: %v", tt.path, form)
		}
	}
}
