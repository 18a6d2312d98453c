package browser

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"golang.org/x/oauth2"

	"github.com/keepmq/keepmq/test/framework/server"
)

// An application of an organisation signs people in with the library that such
// applications use, and a command line is signed in on another screen.
func TestApprove(t *testing.T) {
	t.Parallel()
	s := server.Start(t, filepath.Join(t.TempDir(), "data"))
	base := fmt.Sprintf("https://localhost:%d", s.HTTPSPort)
	conf := s.TLS()
	conf.ServerName = "localhost"
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: conf}}
	ctx := context.WithValue(t.Context(), oauth2.HTTPClient, web)
	ask := func(method, path, token string, in, out any) {
		t.Helper()
		body, err := json.Marshal(in)
		if err != nil {
			t.Fatal(err)
		}
		req, err := http.NewRequest(method, base+"/api/v1"+path, bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		res, err := web.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusOK || json.NewDecoder(res.Body).Decode(out) != nil {
			t.Fatalf("%s: %s", path, res.Status)
		}
	}
	var in struct{ Token string }
	ask("POST", "/sign-in", "", map[string]string{"code": s.LoginCode}, &in)
	var known struct {
		ClientID string `json:"client_id"`
	}
	ask("PUT", "/orgs/"+s.Org+"/sign-in-apps/dash", in.Token, map[string]any{"name": "Plant dashboard", "redirects": []string{"http://127.0.0.1/callback"},
		"permissions": []string{"device:read", "event:receive", "org:read"}}, &known)

	at := oauth2.Endpoint{AuthURL: base + "/authorize", TokenURL: base + "/oauth/token", DeviceAuthURL: base + "/oauth/device", AuthStyle: oauth2.AuthStyleInParams}
	app := oauth2.Config{ClientID: known.ClientID, Endpoint: at, Scopes: []string{"device:read", "event:receive"}}
	verifier := oauth2.GenerateVerifier()
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, app.AuthCodeURL("state&x=1", oauth2.S256ChallengeOption(verifier)), http.StatusFound)
	})
	mux.HandleFunc("/callback", func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if q.Get("state") != "state&x=1" || q.Get("iss") != base {
			fmt.Fprintf(w, "not what was asked: %v", q)
			return
		}
		if q.Get("error") != "" {
			fmt.Fprint(w, q.Get("error"))
			return
		}
		token, err := app.Exchange(ctx, q.Get("code"), oauth2.VerifierOption(verifier))
		if err != nil {
			fmt.Fprint(w, err)
			return
		}
		res, err := app.Client(ctx, token).Get(base + "/api/v1/orgs/" + s.Org + "/devices")
		if err != nil {
			fmt.Fprint(w, err)
			return
		}
		res.Body.Close()
		fmt.Fprintf(w, "devices: %d", res.StatusCode)
	})
	site := httptest.NewServer(mux)
	defer site.Close()
	app.RedirectURL = site.URL + "/callback"

	cli := oauth2.Config{ClientID: "keepmq-cli", Endpoint: at}
	waiting, err := cli.DeviceAuth(ctx)
	if err != nil {
		t.Fatal(err)
	}
	facts := run(t, s, "approve.mjs", map[string]any{"app": site.URL, "device": waiting.VerificationURIComplete, "org": s.Org})
	compare(t, facts, map[string]string{
		"has to sign in":   `"/sign-in"`,
		"then is asked at": `"/authorize"`,
		"for":              `["see devices and gateways","receive events of devices"]`,
		"violations":       "[]",
		"refused":          `"access_denied"`,
		"allowed":          `"devices: 200"`,
		"code":             `"` + waiting.UserCode + `"`,
		"done":             `"The command line is signed in. You can close this page."`,
		"a second time":    `"This code is wrong, too old or already used; start the sign-in again."`,
		"report":           `"In total00"`,
	})
	if t.Failed() {
		return // or the command line would wait ten minutes for its approval
	}
	token, err := cli.DeviceAccessToken(ctx, waiting)
	if err != nil {
		t.Fatal(err)
	}
	var me struct{ Admin bool }
	if ask("GET", "/me", token.AccessToken, nil, &me); !me.Admin {
		t.Error("the command line is somebody else's")
	}
}
