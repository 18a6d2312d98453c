package console_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth/jwt/jwttest"
)

func TestIssuersPage(t *testing.T) {
	f, p := start(t), jwttest.New(t)
	f.signIn(t)
	_, err := f.registry.Orgs.CreateOrg(t.Context(), f.admin, records.Org{ID: "plain0", Profile: records.ProfilePlain})
	require.OK(t, err)
	save := f.changing(t, "/issuers", url.Values{"org": {"plain0"}, "name": {"idp"}, "iss": {p.URL}, "aud": {"keepmq"}, "source": {"fixed"},
		"clients": {"unregistered"}, "rules": {"allow write site/%u/#\r\n"}, "publish": {"acl.pub\r\n\r\nacl.all"}})
	keys := string(p.KeySet())
	save("", "jwks", keys, "rules", "").is(t, http.StatusUnprocessableEntity).says(t, "need rules").says(t, "acl.pub")
	checkPage(t, "/issuers", save("", "jwks", keys).is(t, http.StatusOK).says(t, "allow write site/%u/#").says(t, "<code>acl.all</code>").body)

	press := f.changing(t, "/issuers", url.Values{"org": {"plain0"}, "issuer": {"idp"}})
	press("", "do", "disable").is(t, http.StatusOK).says(t, ">disabled<")
	checkPage(t, "/issuers", f.do(t, "GET", "/issuers?org=plain0&edit=idp").is(t, http.StatusOK).says(t, "Save issuer").body)
	save("", "edit", "idp", "aud", "fleet").is(t, http.StatusOK).says(t, ">fleet<").says(t, ">k1<").says(t, ">disabled<")
	press("", "do", "enable").is(t, http.StatusOK).says(t, ">enabled<")
	press("", "do", "refresh").is(t, http.StatusUnprocessableEntity).says(t, "has fixed keys")
	press("", "do", "delete").is(t, http.StatusOK).says(t, "No issuers yet")
}
