package operations

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/test/framework/server"
)

// An installation is a server and its certificate authority in two processes.
type installation struct {
	t         *testing.T
	ca, data  string // folders
	address   string
	authority *server.Server
	server    *server.Server
	api       *server.API
}

func (i *installation) startAuthority() {
	i.t.Helper()
	i.authority = server.Start(i.t, i.ca, "--roles", "ca", "--ca-listen", i.address)
}

func (i *installation) startServer() {
	i.t.Helper()
	args := []string{"--roles", "server"}
	if i.server != nil {
		args = append(args, "--mqtt", fmt.Sprintf("127.0.0.1:%d", i.server.MQTTPort), "--https", fmt.Sprintf("127.0.0.1:%d", i.server.HTTPSPort))
	}
	i.server = server.Start(i.t, i.data, args...)
	if i.api != nil {
		i.api = i.api.On(i.server)
	}
}

func (i *installation) invite() string {
	i.t.Helper()
	out, code := run(i.t, "ca", "invite", "--json", "--data", i.ca)
	var made struct{ Code string }
	if err := json.Unmarshal([]byte(out), &made); code != 0 || err != nil {
		i.t.Fatalf("invite: exit code %d\n%s", code, out)
	}
	return made.Code
}

func join(t *testing.T, data, address, code string) (string, int) {
	t.Helper()
	t.Setenv("KEEPMQ_CA_CODE", code)
	return run(t, "ca", "join", address, "--data", data)
}

func install(t *testing.T) *installation {
	t.Helper()
	dir := t.TempDir()
	i := &installation{t: t, ca: filepath.Join(dir, "ca"), data: filepath.Join(dir, "data"), address: freeAddress(t)}
	i.startAuthority()
	if out, code := join(t, i.data, i.address, i.invite()); code != 0 {
		t.Fatalf("join: exit code %d\n%s", code, out)
	}
	i.startServer()
	i.api = i.server.SignIn()
	i.api.Call(http.MethodPost, "/orgs/"+i.server.Org+"/types", map[string]string{"id": "meter"}, nil)
	return i
}

// A meter is a device with a key and a token, and a certificate once it has one.
type meter struct {
	id, token, csr string
	key, cert      string // files
}

func (i *installation) meter(id string) *meter {
	i.t.Helper()
	org, dir := i.server.Org, i.t.TempDir()
	i.api.Call(http.MethodPost, "/orgs/"+org+"/devices", map[string]string{"type": "meter", "id": id}, nil)
	var enrolment struct{ Token string }
	i.api.Call(http.MethodPost, "/orgs/"+org+"/devices/meter/"+id+"/enrolments", map[string]any{}, &enrolment)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(i.t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	must(i.t, err)
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	must(i.t, err)
	m := &meter{id: id, token: enrolment.Token, key: filepath.Join(dir, "key.pem"), cert: filepath.Join(dir, "cert.pem")}
	m.csr = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr}))
	must(i.t, os.WriteFile(m.key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	return m
}

// enrol gets a certificate for m.
func (i *installation) enrol(m *meter) error {
	var got struct{ Chain string }
	err := i.api.Do(http.MethodPost, "/enrol", map[string]string{"token": m.token, "csr": m.csr}, &got)
	if err != nil {
		return err
	}
	return os.WriteFile(m.cert, []byte(got.Chain), 0o600)
}

// connects reports whether m is let in with its certificate, by a client that others
// wrote.
func (i *installation) connects(m *meter) error {
	cmd := exec.Command("mosquitto_pub", "--cafile", i.server.CAFile, "-h", "localhost", "-p", fmt.Sprint(i.server.MQTTPort),
		"--cert", m.cert, "--key", m.key, "-i", "d:"+i.server.Org+":meter:"+m.id, "-q", "1", "-t", "iot-2/evt/status/fmt/json", "-m", "{}")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("mosquitto_pub: %w: %s", err, out)
	}
	return nil
}

// Without its certificate authority a server lets in whom it knows, revokes, and
// issues nothing; when that is back, all of it goes on.
func TestAuthorityAway(t *testing.T) {
	i := install(t)
	good, bad, late := i.meter("good"), i.meter("bad"), i.meter("late")
	must(t, i.enrol(good))
	must(t, i.enrol(bad))
	i.authority.Kill()
	if err := i.enrol(late); err == nil || !strings.Contains(err.Error(), "cannot be reached") || !strings.Contains(err.Error(), "503") {
		t.Errorf("enrol without the authority: %v, want a reason", err)
	}
	i.server.Kill()
	i.startServer()
	must(t, i.connects(good))
	i.api.Call(http.MethodDelete, "/orgs/"+i.server.Org+"/devices/meter/bad", nil, nil)
	if err := i.connects(bad); err == nil {
		t.Error("a device that was deleted while the authority was away is let in")
	}
	i.startAuthority()
	eventually(t, "the device that waited has its certificate", func() bool { return i.enrol(late) == nil })
	must(t, i.connects(late))
	must(t, i.connects(good))
	if err := i.connects(bad); err == nil {
		t.Error("a device that was deleted is let in again")
	}
	for _, file := range []string{"master.key", "keepmq.db"} {
		if _, err := os.Stat(filepath.Join(i.ca, file)); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(filepath.Join(i.ca, "messages")); err == nil {
		t.Error("the certificate authority has messages")
	}
}

// Either process is killed again and again while devices enrol. Each gets a
// certificate in the end that lets it in, and both records are whole.
func TestAuthorityKilled(t *testing.T) {
	i := install(t)
	var meters []*meter
	for n := range 24 {
		meters = append(meters, i.meter(fmt.Sprintf("m-%d", n)))
	}
	var mu sync.RWMutex // held for writing while a process is started again
	var wg sync.WaitGroup
	for n, m := range meters {
		wg.Go(func() {
			time.Sleep(time.Duration(n) * 100 * time.Millisecond) // spread over the time of the kills
			for end := time.Now().Add(2 * server.StartTime); ; time.Sleep(50 * time.Millisecond) {
				mu.RLock()
				err := i.enrol(m)
				mu.RUnlock()
				if err == nil {
					return
				}
				if time.Now().After(end) {
					t.Errorf("%s has no certificate: %v", m.id, err)
					return
				}
			}
		})
	}
	for n := range 6 {
		time.Sleep(time.Duration(100+70*n) * time.Millisecond) // at another moment of the work each time
		if n%2 == 0 {
			i.authority.Kill()
		} else {
			i.server.Kill()
		}
		mu.Lock()
		if n%2 == 0 {
			i.startAuthority()
		} else {
			i.startServer()
		}
		mu.Unlock()
	}
	wg.Wait()
	for _, m := range meters {
		if err := i.connects(m); err != nil {
			t.Errorf("%s: %v", m.id, err)
		}
	}
	// Each certificate is on the audit record of the server, as the authority wrote it.
	eventually(t, "the record has every certificate", func() bool {
		var list struct{ Items []struct{ Target string } }
		i.api.Call(http.MethodGet, "/audit?limit=1000&action=certificate.sign&org="+i.server.Org, nil, &list)
		seen := map[string]bool{}
		for _, e := range list.Items {
			seen[e.Target] = true
		}
		return len(seen) >= len(meters)
	})
}

// Who is not paired gets nothing from the authority, and no folder is taken for
// what it is not.
func TestAuthorityRefuses(t *testing.T) {
	i := install(t)
	own, key := selfSigned(t, t.TempDir())
	cert, err := tls.LoadX509KeyPair(own, key)
	must(t, err)
	for name, certs := range map[string][]tls.Certificate{"no certificate": nil, "a stranger's certificate": {cert}} {
		// What the server shows is not what this is about.
		c := &http.Client{Timeout: server.StartTime, Transport: &http.Transport{ForceAttemptHTTP2: true,
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: certs, ServerName: "authority.keepmq.internal"}}}
		res, err := c.Post("https://"+i.address+"/call/changes", "application/json", strings.NewReader(`{"after":0}`))
		if err == nil {
			res.Body.Close()
			t.Errorf("%s: an answer: %s", name, res.Status)
		}
	}
	base := t.TempDir()
	code := i.invite()
	wrong := []byte(code)
	if wrong[60]++; !strings.ContainsRune("BCDEFGHIJKLMNOPQRSTUVWXYZ34567", rune(wrong[60])) {
		wrong[60] = 'A' // codes are in base32
	}
	for name, tt := range map[string]struct{ code, want string }{
		"typing error": {string(wrong), "has a typo"},
		"no code":      {"open sesame", "not a CA pairing code"},
	} {
		if out, exit := join(t, filepath.Join(base, "new"), i.address, tt.code); exit == 0 || !strings.Contains(out, tt.want) {
			t.Errorf("%s: exit code %d\n%s", name, exit, out)
		}
	}
	i.server.Stop()
	i.authority.Stop()
	for name, tt := range map[string]struct {
		args []string
		want string
	}{
		"the authority's folder":             {[]string{"--data", i.ca}, "--roles ca"},
		"a server's folder as an authority":  {[]string{"--data", i.data, "--roles", "ca"}, "a folder of its own"},
		"everything, with another authority": {[]string{"--data", i.data}, "--roles server"},
		"a server that was not paired":       {[]string{"--data", filepath.Join(base, "other"), "--roles", "server"}, "keepmq ca join"},
	} {
		args := append([]string{"serve", "--mqtt", "127.0.0.1:0", "--https", "127.0.0.1:0", "--ca-listen", "127.0.0.1:0"}, tt.args...)
		if out, exit := run(t, args...); exit == 0 || !strings.Contains(out, tt.want) {
			t.Errorf("%s: exit code %d, no %q in:\n%s", name, exit, tt.want, out)
		}
	}
}
