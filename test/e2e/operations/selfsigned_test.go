package operations

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

// What the usual openssl command makes is served, and the CA file that the server
// names verifies it.
func TestSelfSignedCertificate(t *testing.T) {
	dir := t.TempDir()
	cert, key, conf := filepath.Join(dir, "cert"), filepath.Join(dir, "key"), filepath.Join(dir, "c.yaml")
	if out, err := exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", cert,
		"-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := os.WriteFile(conf, fmt.Appendf(nil, "tls: {certificate: %q, key: %q}", cert, key), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(server.Program(t), "serve", "--check", "--config", conf).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "CA:TRUE") {
		t.Errorf("serve --check: %v: %s", err, out)
	}
	s := server.Start(t, filepath.Join(dir, "data"), "--config", conf)
	text, err := os.ReadFile(cert)
	if err != nil {
		t.Fatal(err)
	}
	// It also serves as an authority for clients, even with a byte order mark.
	s.SignIn().Call(http.MethodPost, "/orgs/"+s.Org+"/authorities", map[string]string{"name": "own", "certificate": "\ufeff" + string(text)}, nil)
}
