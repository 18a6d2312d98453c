package api_test

import "testing"

// How long a request took is told by its route and not by its path.
func TestSpans(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	f.ask(t, f.admin, "GET", org, nil).is(t, 200)
	f.ask(t, f.admin, "GET", org+"/devices/sensor/none", nil).is(t, 404)
	f.ask(t, anonymous, "GET", "/api/v1/me", nil).is(t, 401)
	for route, want := range map[string]int{"GET /api/v1/orgs/{org}": 200, "GET /api/v1/orgs/{org}/devices/{type}/{id}": 404, "GET /api/v1/me": 401} {
		if got, _ := f.spans.Load(route); got != want {
			t.Errorf("%s: %v, want %d", route, got, want)
		}
	}
}
