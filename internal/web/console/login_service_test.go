package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func TestLoginServicePage(t *testing.T) {
	const page = "/login-service"
	f, service := start(t), logintest.New(t)
	f.signIn(t)
	_, err := f.registry.Orgs.CreateOrg(t.Context(), f.admin, records.Org{ID: "plain0", Profile: records.ProfilePlain})
	require.OK(t, err)
	save := f.changing(t, page, url.Values{"org": {"plain0"}, "name": {"fleet"}, "format": {"emqx"}, "ca": {service.CA()}})
	save("", "url", service.URL, "body", "[]").is(t, http.StatusUnprocessableEntity).says(t, "a JSON object")
	save("", "url", service.URL+"/hush", "headers", "X-Key: hush\r\n").is(t, http.StatusOK)
	_, err = f.registry.Verifier.Verify(t.Context(), iamtest.NameLogin("plain0/p1", "p1-secret"))
	require.OK(t, err)
	save("", "service", "fleet", "adopt", "true").is(t, http.StatusOK).says(t, ">adopting<").says(t, "X-Key").says(t, "<code>p1</code>")

	press := f.changing(t, page, url.Values{"org": {"plain0"}, "service": {"fleet"}, "user": {"p2"}})
	tested := press("", "do", "test", "password", "p2-secret").is(t, http.StatusOK).says(t, ">allowed<").says(t, "could use no topic").body
	checkPage(t, page, tested)
	if strings.Contains(tested, "hush") || strings.Contains(tested, "p2-secret") {
		t.Error("the page shows a secret")
	}
	press("", "do", "test", "password", "wrong").is(t, http.StatusOK).says(t, ">denied<")
	press("", "do", "disable").is(t, http.StatusOK).says(t, ">disabled<")
	press("", "do", "enable").is(t, http.StatusOK).says(t, ">adopting<")
	checkPage(t, page, press("", "do", "delete").is(t, http.StatusOK).says(t, "No login service yet").body)
}
