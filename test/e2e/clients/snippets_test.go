package clients

import (
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtool"
)

// What the console shows for a new device works when it is saved and run as it stands.
func TestSnippets(t *testing.T) {
	t.Parallel()
	s := start(t)
	shown := s.snippets(t)
	module, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(s.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	app := account{"a:" + s.Org + ":snippets", s.Application.Key, s.Application.Token}
	heard := s.sub(t, app, "-q", "1", "-t", "iot-2/type/+/id/first/evt/+/fmt/+")
	paho := filepath.Dir(testtool.Path(t, "/usr/lib/*/libpaho-mqtt3cs.so"))
	tools := []string{
		"PYTHON=" + testtool.Path(t, "/usr/bin/python3"),
		"CPATH=" + filepath.Dir(testtool.Path(t, "/usr/include/MQTTClient.h")),
		"LIBRARY_PATH=" + paho,
		"LD_LIBRARY_PATH=" + paho,
	}
	for _, x := range []struct {
		kit, file, run string
		tools          []string
	}{
		{"mosquitto_pub", "publish.sh", "sh publish.sh", []string{"sh", "mosquitto_pub"}},
		{"python", "publish.py", `"$PYTHON" publish.py`, []string{"/usr/bin/python3"}},
		{"javascript", "publish.js", "node publish.js", []string{"node"}},
		{"watson-node", "watson.js", `NODE_EXTRA_CA_CERTS=ca.pem node -r "$MODULE/test/e2e/clients/point.cjs" watson.js`, []string{"node"}},
		{"c", "publish.c", "cc -Wall -Werror publish.c -o publish -lpaho-mqtt3cs && ./publish", []string{"cc"}},
		{"go", "main.go", `(cd "$MODULE" && go build -o "$OLDPWD/main" "$OLDPWD/main.go") && ./main`, []string{"go"}},
	} {
		need(t, x.tools...)
		dir := t.TempDir()
		for name, content := range map[string]string{"ca.pem": string(ca), x.file: shown[x.kit]} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", x.run)
		cmd.Dir, cmd.Env, cmd.WaitDelay = dir, append(os.Environ(), "MODULE="+module, "NODE_PATH="+filepath.Join(module, "test/e2e/clients/node_modules")), patience
		cmd.Env = append(cmd.Env, tools...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s\n%s", x.kit, err, out, shown[x.kit])
			continue
		}
		if line := heard.line("= "); strings.ReplaceAll(line, " ", "") != `iot-2/type/sensor/id/first/evt/status/fmt/json|1|0|{"celsius":21.5}` {
			t.Errorf("%s: received %q", x.kit, line)
		}
	}

	// The one that receives goes on until it is stopped.
	cmd := exec.Command("sh", "-c", "exec stdbuf -oL "+strings.TrimSpace(shown["mosquitto_sub"])+" -d -C 1")
	cmd.Dir = filepath.Dir(s.CAFile)
	sub := spawn(t, cmd)
	sub.line("Subscribed ")
	s.mustPub(t, app, "-q", "1", "-t", "iot-2/type/sensor/id/first/cmd/light/fmt/json", "-m", "on")
	sub.line("iot-2/cmd/light/fmt/json on")
}

var snippet = regexp.MustCompile(`(?s)data-kit="([^"]+)".*?<pre[^>]*><code>(.*?)</code></pre>`)

// snippets makes a device in the console, as a person does who has just signed in, and
// returns what is shown for it, by kit.
func (s *site) snippets(t *testing.T) map[string]string {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	c := &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: s.TLS()}, Timeout: patience}
	t.Cleanup(c.CloseIdleConnections)
	post := func(address string, form url.Values) string {
		t.Helper()
		res, err := c.PostForm(address, form)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		b, err := io.ReadAll(res.Body)
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v %s\n%s", address, err, res.Status, b)
		}
		return string(b)
	}
	post(s.SignInURL, nil)
	page := post(s.ConsoleURL+"start/device", url.Values{"org": {s.Org}, "type": {"sensor"}, "id": {"first"}})
	all := map[string]string{}
	for _, m := range snippet.FindAllStringSubmatch(page, -1) {
		all[m[1]] = html.UnescapeString(m[2])
	}
	if len(all) < 14 {
		t.Fatalf("the page shows %d snippets:\n%s", len(all), page)
	}
	return all
}
