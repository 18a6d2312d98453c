// Package configuration tests keepmq org dump, diff and apply with the built program.
package configuration

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }

// The exit codes.
const (
	success   = 0
	failure   = 1
	different = 3
)

// inSecrets is a part of every secret of these tests.
const inSecrets = "hunter"

// A team keeps its configuration in fleet.yaml.
type team struct {
	*fixture.Installation
	peer string // where its routes, bridges and webhooks lead
}

func newTeam(t *testing.T) *team { return newTeamIn(t, filepath.Join(t.TempDir(), "data"), "") }

func newTeamIn(t *testing.T, dir, settings string) *team {
	peer := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(peer.Close)
	const allow = "routes: {allow: [127.0.0.1/32]}\nbridges: {allow: [127.0.0.1/32]}\nalerts: {webhook_allow: [127.0.0.1/32]}\n"
	config := tempFile(t, allow+settings)
	x := &team{Installation: fixture.New(t, dir, "--config", config), peer: peer.Listener.Addr().String()}
	x.Env = []string{
		"BRIDGE_CLOUD_PASSWORD=hunter-$bridge", "ROUTE_ARCHIVE_PASSWORD=hunter-route",
		"ROUTE_ARCHIVE_TO=https://" + x.peer + "/in?key=hunter-to", "WEBHOOK_ON_CALL_URL=https://" + x.peer + "/hunter-hook",
	}
	x.recordNothing(x.Org)
	return x
}

// recordNothing turns off the history of a new organisation, whose dump is then empty.
func (x *team) recordNothing(org string) {
	x.API.Call(http.MethodPatch, "/orgs/"+org+"/recording", map[string]any{"enabled": false, "topics": []string{}}, nil)
}

func tempFile(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "file")
	require.OK(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func (x *team) sample(name string) string {
	text, err := os.ReadFile(filepath.Join("testdata", name))
	require.OK(x.T, err)
	return strings.ReplaceAll(string(text), "PEER", x.peer)
}

func (x *team) write(text string) { x.File("fleet.yaml", text) }

// run checks a command's exit code, that its output matches want, and that it has no secret.
func (x *team) run(line string, code int, want string) string {
	x.T.Helper()
	command := x.Command(strings.Fields(line)...)
	if !strings.Contains(line, " --key ") {
		command.Env = append(command.Env, "KEEPMQ_TOKEN=") // a token without its key causes a warning
	}
	out, _ := command.CombinedOutput()
	if command.ProcessState.ExitCode() != code || !regexp.MustCompile(want).Match(out) || bytes.Contains(out, []byte(inSecrets)) {
		x.T.Fatalf("keepmq %s: %v; want %d, no secret and %q in:\n%s", line, command.ProcessState, code, want, out)
	}
	return string(out)
}

func (x *team) wantDump(want string) {
	x.T.Helper()
	if got := x.run("org dump", success, ""); got != want {
		x.T.Fatalf("the dump differs:\n%s", diff.Diff("want", []byte(want), "got", []byte(got)))
	}
}

// key creates an API key, and returns the flag with which a command uses it.
func (x *team) key(request map[string]any) string {
	var made struct{ Key, Token string }
	request["name"] = "pipeline"
	x.API.Call(http.MethodPost, "/orgs/"+x.Org+"/apps", request, &made)
	x.Env = append(x.Env, "KEEPMQ_TOKEN="+made.Token)
	return " --key " + made.Key
}
