package api_test

import (
	"strings"
	"testing"
)

// Who asks too often is told so, and when to ask again; others are not concerned.
func TestRequestRate(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	a := f.ask(t, f.admin, "GET", org, nil).is(t, 200)
	if got := a.header.Get("RateLimit-Policy"); got != `"org";q=2000;w=2` {
		t.Errorf("policy %s", got)
	}
	if got := a.header.Get("RateLimit"); !strings.HasPrefix(got, `"org";r=1999;t=`) {
		t.Errorf("rate %s", got)
	}
	if got := f.ask(t, f.admin, "GET", "/api/v1/me", nil).is(t, 200).header.Get("RateLimit-Policy"); got != `"caller";q=2000;w=2` {
		t.Errorf("policy %s", got)
	}
	f.ask(t, f.admin, "PATCH", org+"/limits", map[string]any{"org.request_rate": 1}).is(t, 200)
	refused := 0
	for range 50 { // two at once, and then one a second
		a := f.ask(t, f.admin, "GET", org, nil)
		if a.status == 200 {
			continue
		}
		refused++
		if a.is(t, 429); a.header.Get("Retry-After") != "1" || !strings.HasPrefix(a.header.Get("RateLimit"), `"org";r=0;t=`) || !strings.Contains(string(a.body), "org.request_rate") {
			t.Fatalf("%v %s", a.header, a.body)
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
	f.ask(t, f.admin, "POST", "/api/v1/orgs", map[string]string{"id": "others"}).is(t, 201)
	f.ask(t, f.admin, "GET", "/api/v1/orgs/others", nil).is(t, 200)
	f.ask(t, anonymous, "GET", org, nil).is(t, 401)
}
