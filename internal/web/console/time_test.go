package console_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A template that formats a time of day itself would show UTC among local times.
func TestTemplatesLeaveTimesToThePart(t *testing.T) {
	pages, err := filepath.Glob("templates/*.html")
	require.OK(t, err)
	parts, err := filepath.Glob("templates/parts/*.html")
	require.OK(t, err)
	formatted := regexp.MustCompile(`\.Format "[^"]*15:04[^"]*"`)
	for _, name := range append(pages, parts...) {
		text, err := os.ReadFile(name)
		require.OK(t, err)
		if found := formatted.Find(text); found != nil {
			t.Errorf(`%s has %s; use the part "time"`, name, found)
		}
	}
}

func TestDatesAreReadInTheBrowsersZone(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	ann := f.joined(t, "Ann", "viewer")
	save := func(day, zone string, status int) time.Time {
		t.Helper()
		form := url.Values{"org": {string(org)}, "do": {"save"}, "role": {"viewer"}, "until": {day}, "zone": {zone}}
		f.post(t, "/members/"+ann, form).is(t, status)
		member, err := f.registry.Members.Member(t.Context(), f.admin, org, ann)
		require.OK(t, err)
		return member.Expires
	}
	for _, step := range []struct{ name, day, zone, want string }{
		{"without scripts", "2099-01-31", "", "2099-02-01T00:00:00Z"},
		{"the same instant, as Berlin sees it", "2099-02-01", "Europe/Berlin", "2099-02-01T00:00:00Z"},
		{"a day of 23 hours", "2099-03-29", "Europe/Berlin", "2099-03-29T22:00:00Z"},
		{"an offset", "2099-06-01", "+05:30", "2099-06-01T18:30:00Z"},
	} {
		got := save(step.day, step.zone, http.StatusSeeOther).UTC().Format(time.RFC3339)
		if got != step.want {
			t.Errorf("%s: the membership ends at %s, want %s", step.name, got, step.want)
		}
	}
	save("2099-06-01", "Mars/Olympus", http.StatusUnprocessableEntity)
	f.do(t, "GET", "/members/"+ann+"?org="+string(org)).says(t, `data-at="2099-06-01T18:29:59Z"`).says(t, "Viewer, with all devices")
}
