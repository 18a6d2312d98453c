package clients

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/testtool"
)

// An other is a Mosquitto server that keeps its state over restarts, and asks for
// TLS and a password. It is at an address of its own.
type other struct {
	t    *testing.T
	dir  string
	port int
	cmd  *exec.Cmd
	over chan struct{}
}

// newOther starts one, with one user for each name, whose password is "secret-NAME".
func newOther(t *testing.T, users ...string) *other {
	t.Helper()
	need(t, "mosquitto", "mosquitto_passwd")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := &other{t: t, dir: t.TempDir(), port: l.Addr().(*net.TCPAddr).Port}
	l.Close()
	o.certificate()
	o.file("passwords", "")
	for _, u := range users {
		if out, err := exec.Command("mosquitto_passwd", "-b", o.path("passwords"), u, "secret-"+u).CombinedOutput(); err != nil {
			t.Fatalf("mosquitto_passwd: %v: %s", err, out)
		}
	}
	o.file("conf", fmt.Sprintf(`listener %d 127.0.0.1
cafile %[2]s/cert.pem
certfile %[2]s/cert.pem
keyfile %[2]s/key.pem
password_file %[2]s/passwords
allow_anonymous false
persistence true
persistence_location %[2]s/
autosave_on_changes true
autosave_interval 1
max_queued_messages 0
log_type all
user root
`, o.port, o.dir))
	o.start()
	t.Cleanup(o.kill)
	return o
}

func (o *other) path(name string) string { return filepath.Join(o.dir, name) }

func (o *other) file(name, text string) {
	o.t.Helper()
	if err := os.WriteFile(o.path(name), []byte(text), 0o600); err != nil {
		o.t.Fatal(err)
	}
}

// add writes more into the configuration, for the next start.
func (o *other) add(text string) {
	o.t.Helper()
	b, err := os.ReadFile(o.path("conf"))
	if err != nil {
		o.t.Fatal(err)
	}
	o.file("conf", string(b)+text)
}

// certificate writes a certificate for localhost that is its own authority.
func (o *other) certificate() {
	o.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		o.t.Fatal(err)
	}
	tbs := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "other"}, DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	der, err := x509.CreateCertificate(rand.Reader, tbs, tbs, &key.PublicKey, key)
	if err != nil {
		o.t.Fatal(err)
	}
	priv, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		o.t.Fatal(err)
	}
	o.file("cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	o.file("key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: priv})))
}

func (o *other) start() {
	o.t.Helper()
	log, err := os.OpenFile(o.path("log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		o.t.Fatal(err)
	}
	defer log.Close()
	cmd, over := exec.Command(testtool.Find("mosquitto"), "-c", o.path("conf")), make(chan struct{})
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		o.t.Fatal(err)
	}
	go func() { _ = cmd.Wait(); close(over) }()
	o.cmd, o.over = cmd, over
	authority, err := os.ReadFile(o.path("cert.pem"))
	if err != nil {
		o.t.Fatal(err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	config.RootCAs.AppendCertsFromPEM(authority)
	// Mosquitto opens its port before its main loop runs, and can miss a signal that arrives
	// in between. Only the main loop completes a handshake.
	eventually(o.t, func() error {
		c, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", "127.0.0.1:"+strconv.Itoa(o.port), config)
		if err == nil {
			c.Close()
		}
		return err
	})
}

// kill ends it as a power cut would.
func (o *other) kill() {
	_ = o.cmd.Process.Kill()
	<-o.over
}

// stop ends it well.
func (o *other) stop() {
	_ = o.cmd.Process.Signal(os.Interrupt)
	<-o.over
}

// client returns the command line of a Mosquitto client of it.
func (o *other) client(tool, user string, args ...string) *exec.Cmd {
	all := []string{"-oL", tool, "--cafile", o.path("cert.pem"), "-h", "localhost", "-p", strconv.Itoa(o.port), "-u", user, "-P", "secret-" + user, "-V", "mqttv5"}
	return exec.Command("stdbuf", append(all, args...)...)
}

func (o *other) sub(user string, args ...string) *process {
	o.t.Helper()
	p := spawn(o.t, o.client("mosquitto_sub", user, append([]string{"-d", "-F", "= %t|%q|%r|%p"}, args...)...))
	p.line("Subscribed ")
	return p
}

func (o *other) pub(user string, args ...string) {
	o.t.Helper()
	if code, out := spawn(o.t, o.client("mosquitto_pub", user, args...)).exit(); code != 0 {
		o.t.Fatalf("mosquitto_pub %s: exit code %d: %s", args, code, out)
	}
}
