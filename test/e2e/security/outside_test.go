package security

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/keepmq/keepmq/internal/mqtt"
)

// An organisation brings its own authority, which openssl is: its devices connect,
// those that it has revoked do not, and nobody gets into another organisation.
func TestAuthorityOfTheirOwn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var asked atomic.Int32
	lists := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ocsp" {
			cmd := exec.CommandContext(r.Context(), "openssl", "ocsp", "-index", "index", "-CA", "ca.pem", "-rsigner", "ca.pem", "-rkey", "ca.key", "-reqin", "/dev/stdin", "-respout", "/dev/stdout")
			cmd.Dir, cmd.Stdin = dir, r.Body
			answer, err := cmd.Output()
			if err != nil {
				t.Errorf("openssl does not answer: %v", err)
			}
			w.Write(answer)
			return
		}
		asked.Add(1)
		http.ServeFile(w, r, filepath.Join(dir, "list.crl"))
	}))
	defer lists.Close()
	sh := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	file := func(name, text string) string {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	file("ca.cnf", `[ca]
default_ca = ca
[ca]
database = index
unique_subject = no
crlnumber = number
default_md = sha256
default_crl_days = 1
[device]
crlDistributionPoints = URI:`+lists.URL+`/list.crl
[asked]
authorityInfoAccess = OCSP;URI:`+lists.URL+`/ocsp
[named]
subjectAltName = email:d:sensor:one
crlDistributionPoints = URI:`+lists.URL+`/list.crl
`)
	file("index", "")
	file("number", "01\n")
	sh(`openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days 30 -subj "/O=Factory/CN=Devices" \
			-addext "keyUsage=critical,keyCertSign,cRLSign" 2>/dev/null`)
	serial := 100
	sign := func(name, subject, extensions string) tls.Certificate {
		t.Helper()
		serial++
		sh(fmt.Sprintf(`openssl ecparam -name prime256v1 -genkey -noout -out %[1]s.key
			openssl req -new -key %[1]s.key -subj "%[2]s" | openssl x509 -req -CA ca.pem -CAkey ca.key -set_serial %[3]d -days 2 -extfile ca.cnf -extensions %[4]s -out %[1]s.pem 2>/dev/null`,
			name, subject, serial, extensions))
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		return pair
	}
	good, named, bad := sign("good", "/CN=d:sensor:one", "device"), sign("named", "/CN=Sensor", "named"), sign("bad", "/CN=d:sensor:one", "device")
	told, toldBad, unknown := sign("told", "/CN=d:sensor:one", "asked"), sign("toldbad", "/CN=d:sensor:one", "asked"), sign("unknown", "/CN=d:sensor:one", "asked")
	sh(`for c in "-revoke bad" "-valid told" "-revoke toldbad"; do openssl ca -config ca.cnf -keyfile ca.key -cert ca.pem $c.pem 2>&1; done`)
	sh("openssl ca -config ca.cnf -keyfile ca.key -cert ca.pem -gencrl -out list.crl 2>&1")

	s := start(t, "--config", file("config.yaml", "tls:\n  list_allow: [127.0.0.0/8]\n"))
	connects := func(org string, cert tls.Certificate) bool {
		t.Helper()
		conf := s.TLS()
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
		nc, err := tls.Dial("tcp", s.address(), conf)
		if err != nil {
			return false
		}
		t.Cleanup(func() { nc.NetConn().Close() })
		c := &client{t: t, nc: nc, r: mqtt.NewReader(nc, 1<<20)}
		if c.raw((&mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: "d:" + org + ":sensor:one"}).Append(nil, mqtt.V5)) != nil {
			return false
		}
		ack, ok := c.next().(*mqtt.Connack)
		return ok && ack.Code == mqtt.Success
	}
	if connects(s.ours.id, good) {
		t.Error("it connects before the authority is known")
	}
	read := func(name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	var made struct{ ID, Code string }
	at := "/orgs/" + s.ours.id + "/authorities"
	s.api.Call(http.MethodPost, at, map[string]any{"certificate": read("ca.pem")}, &made)
	if connects(s.ours.id, good) {
		t.Error("it connects before the authority is proved")
	}
	sign("proof", "/CN="+made.Code, "device")
	s.api.Call(http.MethodPost, at+"/"+made.ID+"/proof", map[string]any{"certificate": read("proof.pem")}, nil)
	for name, tt := range map[string]struct {
		org  string
		cert tls.Certificate
		want bool
	}{
		"good": {s.ours.id, good, true}, "named by e-mail address": {s.ours.id, named, true}, "revoked": {s.ours.id, bad, false},
		"good, as the responder says": {s.ours.id, told, true}, "revoked, as it says": {s.ours.id, toldBad, false}, "not known to it": {s.ours.id, unknown, false},
		"another organisation": {s.theirs.id, good, false},
	} {
		if got := connects(tt.org, tt.cert); got != tt.want {
			t.Errorf("%s: connects %v", name, got)
		}
	}
	if asked.Load() == 0 || strings.Contains(s.Log(), "no revocation list") {
		t.Errorf("the revocation list was asked for %d times", asked.Load())
	}
	var theirs struct{ ID, Code string }
	s.api.Call(http.MethodPost, "/orgs/"+s.theirs.id+"/authorities", map[string]any{"certificate": read("ca.pem")}, &theirs)
	sign("again", "/CN="+theirs.Code, "device")
	if err := s.api.Do(http.MethodPost, "/orgs/"+s.theirs.id+"/authorities/"+theirs.ID+"/proof", map[string]any{"certificate": read("again.pem")}, nil); err == nil {
		t.Error("two organisations have the same authority")
	}
}
