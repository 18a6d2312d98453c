package cli

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A sessionServer signs everybody in, and counts the requests that end the session of the token "old".
type sessionServer struct {
	*httptest.Server
	ca    string // PEM
	ended atomic.Int32
}

func newSessionServer(t *testing.T) *sessionServer {
	s := &sessionServer{}
	s.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Header.Get("Authorization") == "Bearer old" {
			s.ended.Add(1)
		}
		fmt.Fprint(w, `{"token": "new", "me": {"name": "Ann"}}`)
	}))
	t.Cleanup(s.Close)
	s.ca = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	return s
}

// saveSignIn saves a sign-in with the token "old" in a new folder, and returns a file with the server's CA.
func (s *sessionServer) saveSignIn(t *testing.T, savedCA string) string {
	dir := t.TempDir()
	t.Setenv("KEEPMQ_CONFIG_DIR", dir)
	t.Setenv("KEEPMQ_SERVER", "")
	t.Setenv("KEEPMQ_CA", "")
	require.OK(t, newEnv(nil, io.Discard, io.Discard).save(saved{Server: s.URL, CA: savedCA, Token: "old"}))
	name := filepath.Join(dir, "ca.pem")
	require.OK(t, os.WriteFile(name, []byte(s.ca), 0o600))
	return name
}

// wantRun runs a command, and checks its exit code, its output, and how often the old session has been ended.
func (s *sessionServer) wantRun(t *testing.T, code int, text string, ended int32, words ...string) {
	t.Helper()
	var out bytes.Buffer
	got := Run(t.Context(), words, strings.NewReader(""), &out, &out)
	if got != code || !strings.Contains(out.String(), text) || s.ended.Load() != ended {
		t.Errorf("%v: exit code %d, %d ended; want %d, %d and %q in:\n%s", words, got, s.ended.Load(), code, ended, text, &out)
	}
}

// https://github.com/Automattic/vip-cli/pull/2946
func TestLogoutKeepsToItsServer(t *testing.T) {
	a, b := newSessionServer(t), newSessionServer(t)
	a.saveSignIn(t, a.ca)
	a.wantRun(t, 1, "not signed in to "+b.URL, 0, "logout", "--server", b.URL)
	t.Setenv("KEEPMQ_SERVER", b.URL)
	t.Setenv("KEEPMQ_CA", filepath.Join(t.TempDir(), "of-another-server.pem"))
	a.wantRun(t, 0, "Signed out of "+a.URL, 1, "logout")

	newCA := a.saveSignIn(t, "")
	a.wantRun(t, 0, "Signed out of "+a.URL, 2, "logout", "--server", a.URL, "--ca", newCA)
}

func TestLoginOfAScriptKeepsTheSessionThatItReplaces(t *testing.T) {
	a, b := newSessionServer(t), newSessionServer(t)
	a.saveSignIn(t, a.ca)
	a.wantRun(t, 0, "Signed in to "+a.URL, 0, "login", "--code", "c")
	ca := a.saveSignIn(t, a.ca) // all test servers have the same certificate
	a.wantRun(t, 0, "replaces your sign-in to "+a.URL, 0, "login", "--code", "c", "--server", b.URL, "--ca", ca)
}

// https://github.com/openshift/origin/issues/1889
func TestReplacedSessionEndsOnItsOwnServer(t *testing.T) {
	a, b := newSessionServer(t), newSessionServer(t)
	var out bytes.Buffer
	e := newEnv(nil, &out, &out)
	e.endReplaced(t.Context(), saved{Server: a.URL, Token: "old"}, saved{Server: a.URL, CA: a.ca})
	e.endReplaced(t.Context(), saved{Server: a.URL, CA: a.ca, Token: "old"}, saved{Server: b.URL, CA: b.ca})
	e.endReplaced(t.Context(), saved{Server: a.URL, Token: "old"}, saved{Server: b.URL, CA: b.ca}) // a is not trusted
	require.OK(t, e.errw.Flush())
	if a.ended.Load() != 2 || strings.Count(out.String(), "session on "+a.URL+" could not be ended") != 1 {
		t.Errorf("%d sessions have ended; want 2, and one warning in:\n%s", a.ended.Load(), &out)
	}
	if b.ended.Load() != 0 {
		t.Error("the token went to another server")
	}
}
