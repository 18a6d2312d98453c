package api_test

import (
	"net/http"
	"strings"
	"testing"
)

// Groups in a request are never ignored: without "limited", it is refused.
func TestGroupsWithoutLimitedAreRefused(t *testing.T) {
	f := start(t)
	org := "/api/v1/orgs/" + string(f.first.Org.ID)
	f.ask(t, f.admin, "POST", org+"/groups", map[string]any{"id": "hall"}).is(t, http.StatusCreated)
	type object = map[string]any
	rights := object{"role": "member", "limited": false, "groups": []string{"hall"}}
	for route, in := range map[string]object{
		"POST /apps":                                 rights,
		"PATCH /apps/" + f.first.Application.Key:     {"rights": rights},
		"PUT /teams/crew":                            rights,
		"PUT /services/ci":                           rights,
		"PATCH /members/" + f.first.Administrator.ID: {"groups": []string{"hall"}},
		"POST /invitations":                          {"email": "ann@example.com", "role": "member", "groups": []string{"hall"}},
	} {
		method, path, _ := strings.Cut(route, " ")
		a := f.ask(t, f.admin, method, org+path, in).is(t, http.StatusUnprocessableEntity)
		if detail := a.problem(t).Detail; !strings.Contains(detail, "set limited to true") {
			t.Errorf("%s: %s", route, detail)
		}
	}
}
