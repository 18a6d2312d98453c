package servercert

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writePair(t *testing.T, cert, key []byte) (certFile, keyFile string) {
	t.Helper()
	certFile, keyFile = filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	if err := errors.Join(os.WriteFile(certFile, cert, 0o600), os.WriteFile(keyFile, key, 0o600)); err != nil {
		t.Fatal(err)
	}
	return certFile, keyFile
}

func TestServerNamesOfDevices(t *testing.T) {
	p := newPKI(t)
	for name, edit := range map[string]func(*x509.Certificate){
		"MQ.example.org:8883": func(c *x509.Certificate) { c.DNSNames = []string{"mq.example.org"} },
		"192.0.2.1:8883":      func(c *x509.Certificate) { c.IPAddresses = []net.IP{{192, 0, 2, 1}} },
		"raspberrypi":         func(c *x509.Certificate) { c.Subject.CommonName = "raspberrypi" },
	} {
		cert, key := p.leaf(t, ecKey(t), edit)
		c := Config{Log: quiet()}
		c.CertificateFile, c.KeyFile = writePair(t, cert, key)
		s, err := Open(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		s.SetOwn(newPKI(t).pair(t, ecKey(t), "localhost"))
		for asked, want := range map[string]bool{name: true, "": true, "[2001:db8::1]:8883": true, "localhost:8883": false} {
			if got := shown(t, s, asked, nil).Equal(s.file.Leaf); got != want {
				t.Errorf("certificate for %s, asked for %q: shown is %v", name, asked, got)
			}
		}
		anchor, own := s.Trust(name)
		if b, _ := pem.Decode(anchor); own || b == nil || !bytes.Equal(b.Bytes, p.cert.Raw) {
			t.Errorf("%s: clients are told to trust %q", name, anchor)
		}
		if _, own := s.Trust("localhost"); !own {
			t.Error("other names need our own authority")
		}
	}
}

func TestMissingIssuer(t *testing.T) {
	cert, key := newPKI(t).leaf(t, ecKey(t), nil, "a.org")
	if w, err := CheckFiles(writePair(t, cert, key)); err != nil || w != nil {
		t.Errorf("whole chain: %v, %v", w, err)
	}
	leaf, _ := pem.Decode(cert)
	der, _ := pem.Decode(key)
	if w, err := CheckFiles(writePair(t, leaf.Bytes, der.Bytes)); err != nil || !strings.Contains(fmt.Sprint(w), `"CN=Test authority" is missing`) {
		t.Errorf("leaf alone, in DER: %v, %v", w, err)
	}
}
