package textfile

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"io"
	"os"
	"strings"
	"testing"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestText(t *testing.T) {
	for in, want := range map[string]string{"": "", "a": "a", "\ufeffä": "ä", "\xff\xfe\xe4\x00": "ä", "\xfe\xff\x00\xe4": "ä", "\x30\x82\xff": "\x30\x82\xff"} {
		if a, b := Text([]byte(in)), must(io.ReadAll(Reader(strings.NewReader(in)))); string(a) != want || string(b) != want {
			t.Errorf("%q: %q and %q", in, a, b)
		}
	}
}

func TestPEM(t *testing.T) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	for label, der := range map[string][]byte{
		"CERTIFICATE":         must(x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)),
		"CERTIFICATE REQUEST": must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)),
		"PRIVATE KEY":         must(x509.MarshalPKCS8PrivateKey(key)),
		"EC PRIVATE KEY":      must(x509.MarshalECPrivateKey(key)),
		"RSA PRIVATE KEY":     x509.MarshalPKCS1PrivateKey(must(rsa.GenerateKey(rand.Reader, 2048))),
	} {
		want := string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}))
		for i, in := range []string{want, string(der), "\ufeff" + want, strings.ReplaceAll(want, "\n", "\r\n  "), strings.TrimSpace(want)} {
			if got := PEM([]byte(in + in)); strings.TrimSpace(string(got)) != strings.TrimSpace(want+want) {
				t.Errorf("%s, form %d: %q", label, i, got)
			}
		}
	}
}

func TestPath(t *testing.T) {
	t.Setenv("HOME", "/home/ann")
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("~/old", 0o700); err != nil {
		t.Fatal(err)
	}
	for in, want := range map[string]string{"~/a": "/home/ann/a", "~a": "~a", "a/~": "a/~", "~/old": "~/old"} {
		if got := must(Path(in)); got != want {
			t.Errorf("%s: %s", in, got)
		}
	}
	t.Setenv("HOME", "")
	if _, err := Path("~/a"); err == nil {
		t.Error("no error without a home folder")
	}
}

func FuzzPEM(f *testing.F) {
	f.Add([]byte("\ufeff-----BEGIN X-----\r\nAA==\r\n-----END X-----"))
	f.Add([]byte("\x30\x05\x02\x01\x00\x30\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got := PEM(b); !bytes.Equal(got, b) && !bytes.Contains(got, []byte("-----BEGIN")) {
			t.Errorf("%q became %q", b, got)
		}
	})
}
