package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/server/config"
	"github.com/keepmq/keepmq/internal/server/node"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

type object = map[string]any

// A site is a whole server in this process, whose administrator is signed in on the command line, the API and the console.
type site struct {
	t        *testing.T
	url, org string
	token    string
	web      *http.Client
}

func newSite(t *testing.T) *site {
	t.Chdir(t.TempDir())
	c, loopback := config.Default(), []string{"127.0.0.1/32"}
	c.Data = filepath.Join(t.TempDir(), "data")
	c.MQTT.Listen, c.HTTPS.Listen, c.Edge.Enabled = "127.0.0.1:0", "127.0.0.1:0", false
	c.Routes.Allow, c.Bridges.Allow, c.Alerts.WebhookAllow, c.SignIn.ProviderAllow = loopback, loopback, loopback, loopback
	require.OK(t, os.Mkdir(c.Data, 0o700))
	require.OK(t, dbtest.WriteSQLite(c.Data))
	n := require.Value(node.Open(t.Context(), c, "test", slog.New(slog.DiscardHandler)))
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		require.OK(t, <-ended)
	})

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(require.Value(os.ReadFile(n.CAFile())))
	s := &site{t: t, url: fmt.Sprint("https://127.0.0.1:", n.HTTPSPort()), org: string(n.First().Org.ID)}
	s.web = &http.Client{Jar: require.Value(cookiejar.New(nil)),
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}}
	t.Cleanup(s.web.CloseIdleConnections)
	t.Setenv("KEEPMQ_CONFIG_DIR", "config")
	t.Setenv("KEEPMQ_ORG", s.org)
	s.must("login", "--server", s.url, "--ca", n.CAFile(), "--code", n.First().CLICode.Reveal())
	var login struct{ Token string }
	require.OK(t, json.Unmarshal(require.Value(os.ReadFile("config/login.json")), &login))
	s.token = login.Token
	s.send(http.MethodPost, "/sign-in/"+n.First().ConsoleCode.Reveal(), "", "", nil)
	s.must("limit", "set", "org.request_rate=100000")
	return s
}

// run runs a command, which finds a password on its standard input.
func (s *site) run(line ...string) (output string, ok bool) {
	var out strings.Builder
	code := Run(s.t.Context(), line, strings.NewReader("four quiet yellow lamps\n"), &out, &out)
	return out.String(), code == 0
}

func (s *site) must(line ...string) {
	s.t.Helper()
	if output, ok := s.run(line...); !ok {
		s.t.Errorf("keepmq %s: %s", strings.Join(line, " "), output)
	}
}

func (s *site) send(method, path, token, contentType string, body []byte) (status int, answer []byte) {
	r := require.Value(http.NewRequestWithContext(s.t.Context(), method, s.url+path, bytes.NewReader(body)))
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	key, secret, isKey := strings.Cut(token, " ")
	if isKey {
		r.SetBasicAuth(key, secret)
	} else if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	res := require.Value(s.web.Do(r))
	answer = require.Value(io.ReadAll(res.Body))
	require.OK(s.t, res.Body.Close())
	return res.StatusCode, answer
}

// callAs asks the API with an access token, or with an API key, a space and its token. ~ stands for the organisation.
func (s *site) callAs(token, method, path string, in any) (answer object, ok bool) {
	var body []byte
	if in != nil {
		body = require.Value(json.Marshal(in))
	}
	status, text := s.send(method, "/api/v1"+strings.Replace(path, "~", "/orgs/"+s.org, 1), token, "application/json", body)
	if len(text) > 0 {
		require.OK(s.t, json.Unmarshal(text, &answer))
	}
	return answer, status < http.StatusMultipleChoices
}

func (s *site) call(method, path string, in any) (answer object, ok bool) {
	return s.callAs(s.token, method, path, in)
}

func (s *site) mustCall(token, method, path string, in any) object {
	s.t.Helper()
	answer, ok := s.callAs(token, method, path, in)
	if !ok {
		s.t.Fatalf("%s %s: %v", method, path, answer)
	}
	return answer
}

// join returns the id and the token of a new member.
func (s *site) join(name string, invitation object) (person, token string) {
	invitation["email"], invitation["by_mail"] = name+"@example.test", false
	code := s.mustCall(s.token, http.MethodPost, "~/invitations", invitation)["code"]
	token = textOf(s.mustCall("", http.MethodPost, "/join", object{"code": code, "name": name})["token"])
	return textOf(s.mustCall(s.token, http.MethodGet, "~/members/"+name+"@example.test", nil)["person"]), token
}

func textOf(value any) string {
	text, _ := value.(string)
	return text
}

func objectOf(value any) object {
	fields, _ := value.(object)
	return fields
}

func itemsOf(value any) []any {
	items, _ := value.([]any)
	return items
}
