package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestDefaultOrganisation(t *testing.T) {
	f := start(t)
	f.signIn(t)
	_, err := f.registry.Orgs.CreateOrg(t.Context(), f.admin, records.Org{ID: "plain0", Profile: records.ProfilePlain})
	require.OK(t, err)
	_, _, err = f.registry.Users.CreateUser(t.Context(), f.admin, records.User{Org: "plain0", Name: "line/1 a"})
	require.OK(t, err)
	of := url.Values{"org": {"plain0"}}
	const connect = "/connect?org=plain0&user=line%2F1+a"
	f.do(t, "GET", connect).is(t, 200).says(t, "plain0/line/1 a")

	f.changing(t, "/users/default-org", of)("", "do", "set").is(t, http.StatusOK)
	f.changing(t, "/users/client-ids", of)("", "do", "any").is(t, http.StatusOK)
	page := f.do(t, "GET", "/users?org=plain0").is(t, 200).says(t, "need no prefix").says(t, "Match only assigned client ids")
	checkPage(t, "/users", page.body)
	f.do(t, "GET", "/users/one?org=plain0&name=line%2F1+a").is(t, 200).says(t, "<code>line/1 a</code>")

	f.changing(t, "/users/default-org", of)("", "do", "unset").is(t, http.StatusOK)
	f.do(t, "GET", "/users?org=plain0").is(t, 200).says(t, "Make it the default organisation")
}
