package agent

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/edge/panel"
	"github.com/keepmq/keepmq/internal/edge/plant"
)

const passwordFile = "page-password" // its hash

// SetPassword sets the password of the local page. A running agent ends its sessions.
func SetPassword(dir string, password secret.String) error {
	hash, err := panel.Hash(password)
	if err != nil {
		return err
	}
	home, err := openFolder(dir)
	if err != nil {
		return fmt.Errorf("open the agent's folder: %w", err)
	}
	defer home.Close()
	return writeAtomic(home, passwordFile, hash)
}

// Files gives sources their secrets and their OPC UA certificate from the agent's folder.
func Files(dir string) plant.Files {
	var making sync.Mutex
	return plant.Files{
		Secret: func(name string) ([]byte, error) {
			b, err := os.ReadFile(filepath.Join(dir, "secrets", filepath.Base(name)))
			return b, errs.While("a file is needed on the device", err)
		},
		Identity: func() (tls.Certificate, error) {
			making.Lock()
			defer making.Unlock()
			home, err := openFolder(dir)
			if err != nil {
				return tls.Certificate{}, err
			}
			defer home.Close()
			return selfSigned(home, "opcua", func() (crypto.Signer, error) { return rsa.GenerateKey(rand.Reader, 2048) })
		},
	}
}

// selfSigned returns the certificate and key in NAME.pem. If there is none, it makes one,
// and writes the certificate alone to NAME.der for others to trust.
func selfSigned(d disk, name string, newKey func() (crypto.Signer, error)) (cert tls.Certificate, err error) {
	b, err := readFile(d, name+".pem", maxPEM)
	if errors.Is(err, fs.ErrNotExist) {
		b, err = makeSelfSigned(d, name, newKey)
	}
	if err == nil {
		b = textfile.Text(b)
		cert, err = tls.X509KeyPair(b, b)
	}
	return cert, errs.While(name+".pem in the agent's folder", err)
}

func makeSelfSigned(d disk, name string, newKey func() (crypto.Signer, error)) ([]byte, error) {
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	t := &x509.Certificate{Subject: pkix.Name{CommonName: "KeepMQ edge agent", Organization: []string{"KeepMQ"}},
		NotBefore: time.Now().AddDate(0, 0, -1), NotAfter: time.Now().AddDate(20, 0, 0), BasicConstraintsValid: true,
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		URIs:        []*url.URL{{Scheme: "urn", Opaque: "keepmq:edge:" + rand.Text()}},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	if _, ok := key.(*rsa.PrivateKey); ok { // OPC UA servers check for these
		t.KeyUsage |= x509.KeyUsageContentCommitment | x509.KeyUsageKeyEncipherment | x509.KeyUsageDataEncipherment | x509.KeyUsageCertSign
	}
	if host, err := os.Hostname(); err == nil && host == url.PathEscape(host) {
		t.DNSNames = append(t.DNSNames, host)
	}
	der, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	if err := writeAtomic(d, name+".der", der); err != nil {
		return nil, err
	}
	b := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	return b, writeAtomic(d, name+".pem", b)
}
