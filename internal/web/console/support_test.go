package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/leavers"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
)

func TestSupportAccess(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := f.first.Org.ID
	_, code, err := f.registry.People.Invite(t.Context(), f.admin, people.Invitation{Org: org, Email: "ann@example.com", Role: rbac.Owner}, 0)
	require.OK(t, err)
	token, owner, err := f.registry.People.Enter(t.Context(), code, "Ann", people.ForConsole, "", "")
	require.OK(t, err)
	keepAll := leavers.Choices{Default: leavers.Choice{Action: leavers.HandOver, KeepToken: true}}
	require.Value(f.registry.Leavers.Remove(t.Context(), owner, org, f.admin.Principal.ID, keepAll))
	change := f.changing(t, "/support", url.Values{"org": {string(org)}})

	f.do(t, "GET", "/").says(t, "/support?org="+string(org))
	f.do(t, "GET", "/audit/export?org="+string(org)).omits(t, "member.join")
	change("", "reason", "ticket 4711", "ttl", "9 days").is(t, http.StatusUnprocessableEntity).says(t, "Duration must be between")
	change("", "reason", "ticket 4711", "ttl", "1,5 h").is(t, http.StatusOK)
	asked, err := f.registry.Members.Supports(t.Context(), owner, org)
	require.OK(t, err)
	change("", "do", "grant", "id", asked[0].ID).is(t, http.StatusUnprocessableEntity)

	address, err := url.Parse(f.url)
	require.OK(t, err)
	session := f.client.Jar.Cookies(address)
	session[0].Value = token.Reveal()
	f.client.Jar.SetCookies(address, session)
	f.opens(t, "/support").says(t, "asks for access")
	change("", "do", "grant", "id", asked[0].ID).says(t, "except for messages")
	change("", "do", "end", "id", asked[0].ID).says(t, "Nobody has access")
	f.do(t, "GET", "/audit/export?org="+string(org)).is(t, http.StatusOK).says(t, "member.join")
}
