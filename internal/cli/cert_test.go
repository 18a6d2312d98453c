package cli

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A revocation takes a file's first certificate only if that leaves no other client's certificate valid.
func TestFileToRevokeHasOneClient(t *testing.T) {
	t.Parallel()
	keys := map[string]ed25519.PrivateKey{}
	issue := func(name, issuer string, isCA bool) string {
		public, private, err := ed25519.GenerateKey(rand.Reader)
		require.OK(t, err)
		keys[name] = private
		c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: isCA, BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, c, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, public, keys[issuer])
		require.OK(t, err)
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	root, issuing := issue("root", "root", true), issue("issuing", "root", true)
	ann, bob := issue("ann", "issuing", false), issue("bob", "issuing", false)
	selfSigned := issue("pump", "pump", true)
	for _, text := range []string{ann, ann + ann, ann + issuing + root, ann + root + issuing} {
		c, err := soleCertificate("file", []byte(text))
		if err != nil || c.Subject.CommonName != "ann" {
			t.Errorf("a certificate with its chain: %v", err)
		}
	}
	for name, text := range map[string]string{
		"two clients":          ann + bob + issuing,
		"a self-signed client": ann + issuing + selfSigned,
		"the CA first":         issuing + ann,
		"a damaged second":     ann + bob[:len(bob)/2],
		"a damaged first":      bob[:len(bob)/2] + "\n" + ann,
	} {
		if _, err := soleCertificate("file", []byte(text)); err == nil {
			t.Errorf("%s: the file is accepted", name)
		}
	}
}
