package console_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The script of the live page gets what it connects with as its person, once.
func TestLivePage(t *testing.T) {
	f := start(t)
	f.signIn(t)
	org := string(f.first.Org.ID)
	f.do(t, "GET", "/live?org="+org).is(t, http.StatusOK).says(t, `value="iot-2/type/&#43;/id/&#43;/evt/&#43;/fmt/&#43;"`).says(t, "Publish a message")
	f.do(t, "GET", "/live/mqtt").is(t, http.StatusNotFound) // no WebSocket
	form := url.Values{"org": {org}}
	f.post(t, "/live/pass", form, "Sec-Fetch-Site", "cross-site").is(t, http.StatusForbidden)
	pass := func() auth.Credentials {
		t.Helper()
		var got struct{ Client, Username, Password string }
		must(t, json.Unmarshal([]byte(f.post(t, "/live/pass", form).is(t, http.StatusOK).body), &got))
		if !strings.HasPrefix(got.Client, "a:"+org+":live-") || strings.Contains(got.Password, f.token) {
			t.Errorf("%+v", got)
		}
		return auth.Credentials{ClientID: got.Client, HasUsername: true, Username: got.Username, HasPassword: true, Password: secret.New(got.Password)}
	}
	g, err := f.registry.Verifier.Verify(t.Context(), pass())
	must(t, err)
	if g.Principal().Kind != auth.Person || g.Principal().Org != f.first.Org.ID {
		t.Errorf("let in as %s", g.Principal())
	}

	f.becomes(t, f.first.Org.ID, "PD_ANALYST_USER")
	a := f.do(t, "GET", "/live?org="+org).is(t, http.StatusOK)
	if strings.Contains(a.body, "Publish a message") {
		t.Error("who may not publish is offered to")
	}
	_, err = f.registry.Verifier.Renew(t.Context(), g.Ref())
	if err == nil {
		t.Error("the connection of a session that has ended goes on")
	}
	f.do(t, "POST", "/sign-out").is(t, http.StatusSeeOther)
	f.post(t, "/live/pass", form).is(t, http.StatusUnauthorized)
}
