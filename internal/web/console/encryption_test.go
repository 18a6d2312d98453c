package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/people"
)

func TestKeyPages(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	rotateAll, rotateOrg := url.Values{"do": {"rotate"}}, url.Values{"org": {org}}
	f.do(t, "GET", "/server/keys").is(t, http.StatusOK).says(t, "generation 1").says(t, "file permissions only")
	f.post(t, "/server/keys", rotateAll).is(t, http.StatusSeeOther)
	f.post(t, "/server/keys", url.Values{"do": {"protect"}, "kind": {"vault"}, "name": {"keepmq"}, "address": {"http://vault.invalid"}}).
		is(t, http.StatusUnprocessableEntity).says(t, "must be a URL").says(t, "http://vault.invalid")
	f.post(t, "/server/keys", url.Values{"do": {"protect"}, "kind": {"file"}, "name": {"left over"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/server/keys").is(t, http.StatusOK).says(t, "generation 3")

	// An owner who does not administer the server.
	_, code, err := f.registry.People.Invite(t.Context(), f.admin, people.Invitation{Org: f.first.Org.ID, Email: "ann@example.com", Role: "owner"}, 0)
	require.OK(t, err)
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/join/"+code.Reveal(), url.Values{"new": {"yes"}, "name": {"Ann"}}).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/server/keys").is(t, http.StatusForbidden)
	f.post(t, "/server/keys", rotateAll).is(t, http.StatusForbidden)
	f.post(t, "/settings/encryption", rotateOrg).is(t, http.StatusSeeOther)
	f.do(t, "GET", "/settings/encryption?org="+org).is(t, http.StatusOK).says(t, "<dd>4</dd>").says(t, "Rotate the key")
}
