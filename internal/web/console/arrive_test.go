package console_test

import (
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

var pageRoute = regexp.MustCompile(`"GET (/[^"]*)", s\.(person|fileFor)\(`)

// personalAddresses returns an address of every route that needs somebody who is signed in, and whether it is marked as a download.
func (f *fixture) personalAddresses(t *testing.T) map[string]bool {
	t.Helper()
	source, err := os.ReadFile("routes.go")
	require.OK(t, err)
	all := map[string]bool{}
	for _, m := range pageRoute.FindAllStringSubmatch(string(source), -1) {
		path := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(strings.TrimSuffix(m[1], "{$}"), "x")
		all[path+"?id=sensor-1&org="+string(f.first.Org.ID)+"&type=sensor"] = m[2] == "fileFor"
	}
	if len(all) < 100 {
		t.Fatalf("only %d routes are found", len(all))
	}
	return all
}

// asStranger sends a request without any cookies.
func (f *fixture) asStranger(t *testing.T, method, address string, header ...string) answer {
	t.Helper()
	jar := f.client.Jar
	f.client.Jar = nil
	defer func() { f.client.Jar = jar }()
	return f.do(t, method, address, header...)
}

func (a answer) next(t *testing.T) string {
	t.Helper()
	found := a.matches(`name="next" value="([^"]*)"`)
	if len(found) != 1 {
		return ""
	}
	return html.UnescapeString(found[0])
}

func TestEveryAddressCanBeLinkedAndBookmarked(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	for address, download := range f.personalAddresses(t) {
		if got := f.asStranger(t, "GET", address).is(t, http.StatusUnauthorized).says(t, `type="password"`).next(t); got != address {
			t.Errorf("%s: signing in leads to %q", address, got)
		}
		// The browser withholds the session's cookie from a request that another site began.
		linked := f.asStranger(t, "GET", address, "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document").is(t, http.StatusOK)
		again := "/sign-in?" + url.Values{"next": {address}}.Encode()
		if leads := linked.header.Get("Refresh") == "0; url="+again; leads == download {
			t.Errorf("%s: from another site, it leads on by itself: %v", address, leads)
		}
		if to := f.do(t, "GET", again).is(t, http.StatusSeeOther).header.Get("Location"); to != address {
			t.Errorf("%s: somebody who is signed in arrives at %s", address, to)
		}
	}
}

// Another site can have any page but a download opened. So none of them may change anything.
func TestPagesThatAnotherSiteCanOpenChangeNothing(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	latest := func() int64 {
		records, _, err := f.record.Search(t.Context(), audit.Scope{All: true}, audit.Filter{}, audit.Page{Limit: 1})
		require.OK(t, err)
		return records[0].Seq
	}
	before := latest()
	for address, download := range f.personalAddresses(t) {
		path, _, _ := strings.Cut(address, "?")
		if download || path == "/events" || path == "/numbers/live" { // those two are endless
			continue
		}
		if a := f.do(t, "GET", address); a.header.Get("Content-Disposition") != "" || latest() != before {
			t.Fatalf("%s is a download, or is audited", address)
		}
	}
}

func TestSigningInLeadsOnlyIntoTheConsole(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.signIn(t)
	const password = "purple tractor sings oddly"
	f.post(t, "/account/address", url.Values{"email": {"ann@example.com"}}).is(t, http.StatusOK)
	f.post(t, "/account/password", url.Values{"password": {password}}).is(t, http.StatusOK)
	signIn := func(next string) string {
		form := url.Values{"email": {"ann@example.com"}, "password": {password}, "next": {next}}
		return f.post(t, "/sign-in", form).is(t, http.StatusSeeOther).header.Get("Location")
	}
	if to := signIn("/devices?q=a%26b"); to != "/devices?q=a%26b" {
		t.Errorf("signing in leads to %s", to)
	}
	if to := signIn("//example.org/devices"); to != "/" {
		t.Errorf("signing in leads to %s", to)
	}
	for _, next := range []string{
		"https://example.org/devices", "//example.org", `/\example.org`, `/./\example.org`, "/%2Fexample.org", "/manual/..//example.org", "/\t/example.org",
		"javascript:alert(1)", "devices", "/api/v1/me", "/sign-out", "/sign-in/code", "/devices?" + strings.Repeat("x", 4000),
	} {
		if a := f.do(t, "GET", "/sign-in?"+url.Values{"next": {next}}.Encode()).is(t, http.StatusOK); a.next(t) != "" {
			t.Errorf("%q is taken for a page of the console", next)
		}
	}
}

func TestEveryWayOfSigningInComesBack(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.do(t, "GET", "/devices?q=cold").is(t, http.StatusUnauthorized)
	f.do(t, "GET", "/numbers", "HX-Request", "true").is(t, http.StatusUnauthorized) // another tab, which refreshes itself
	f.do(t, "POST", "/sign-in/"+f.first.ConsoleCode.Reveal()).leadsTo(t, "/")
	if to := f.do(t, "GET", "/").is(t, http.StatusSeeOther).header.Get("Location"); to != "/devices?q=cold" {
		t.Errorf("the link leads to %s", to)
	}
	f.do(t, "GET", "/").is(t, http.StatusOK)

	sent := f.asStranger(t, "POST", "/groups", "Referer", f.url+"/groups?org=x").is(t, http.StatusUnauthorized).says(t, "this was not done")
	if sent.next(t) != "/groups?org=x" {
		t.Errorf("after a form, signing in leads to %q", sent.next(t))
	}
}
