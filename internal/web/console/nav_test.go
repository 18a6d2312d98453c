package console_test

import (
	"context"
	"html"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/iam/people"
)

var navLink = regexp.MustCompile(`<a href="([^"]+)"( aria-current="\w+")?>(?:<svg .*?</svg>\s*)?([^<]+)</a>`)

// links returns the links between two marks of a page, and the words of the current ones.
func links(body, from, to string) (all map[string]string, here []string) {
	all = map[string]string{}
	_, part, _ := strings.Cut(body, from)
	part, _, _ = strings.Cut(part, to)
	for _, m := range navLink.FindAllStringSubmatch(part, -1) {
		all[m[3]] = html.UnescapeString(m[1])
		if m[2] != "" {
			here = append(here, m[3])
		}
	}
	return all, here
}

// navigable follows the navigation, and returns the subject of each page by address.
func (f *fixture) navigable(t *testing.T) map[string]string {
	t.Helper()
	found := map[string]string{}
	subjects, _ := links(f.do(t, "GET", "/account").is(t, 200).body, `<ul class="links">`, "</ul>")
	if len(subjects) > 12 {
		t.Errorf("more than twelve subjects: %v", subjects)
	}
	for subject, first := range subjects {
		found[first] = subject
		pages, _ := links(f.do(t, "GET", first).is(t, 200).body, `<nav class="subject"`, "</nav>")
		if len(pages) > 10 || subject == "Devices" && len(pages) > 7 {
			t.Errorf("%s has too many pages: %v", subject, pages)
		}
		for words, address := range pages {
			found[address] = subject
			body := f.do(t, "GET", address).is(t, 200).body
			checkPage(t, address, body)
			_, side := links(body, `<ul class="links">`, "</ul>")
			tabs, top := links(body, `<nav class="subject"`, "</nav>")
			if !maps.Equal(tabs, pages) {
				t.Errorf("%s has the tabs %v, and %s has %v", address, tabs, first, pages)
			}
			if got := strings.Join(append(side, top...), " > "); got != subject+" > "+words {
				t.Errorf("%s says it is %q", address, got)
			}
		}
	}
	return found
}

// Every link leads to a page, which says in the navigation where it is; and nobody is
// led to what they may not see.
func TestNavigation(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	all := f.navigable(t)
	if len(all) < 25 || all["/audit"] != "Server" {
		t.Fatalf("an owner is led to %v", all)
	}

	_, code, err := f.registry.People.Invite(context.Background(), f.admin, people.Invitation{Org: f.first.Org.ID, Email: "ann@example.com", Role: "PD_READER_USER"}, 0)
	must(t, err)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
	fewer := f.navigable(t)
	for address := range all {
		want := http.StatusForbidden
		if _, led := fewer[address]; led {
			want = http.StatusOK
		}
		if a := f.do(t, "GET", address); a.status != want && a.status != http.StatusNotFound {
			t.Errorf("a reader gets %d from %s, and the navigation said %d", a.status, address, want)
		}
	}
	if _, led := fewer["/audit?org="+org]; led || len(fewer) == 0 {
		t.Errorf("a reader is led to %v", fewer)
	}
}
