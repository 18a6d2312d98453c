package routedb

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

// A KeyPair is a self-signed certificate and its key, in PEM.
type KeyPair struct{ Certificate, Key string }

// Keys returns the key pair of the tests' servers other than PostgreSQL. It is valid for localhost and 127.0.0.1.
var Keys = sync.OnceValue(func() KeyPair {
	key := require.Value(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	c.Subject.CommonName = "localhost"
	return KeyPair{
		Certificate: string(pem.EncodeToMemory(&pem.Block{
			Type: "CERTIFICATE", Bytes: require.Value(x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)),
		})),
		Key: string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: require.Value(x509.MarshalPKCS8PrivateKey(key))})),
	}
})

// ServerTLS returns the configuration of a server with Keys.
func ServerTLS() *tls.Config {
	pair := require.Value(tls.X509KeyPair([]byte(Keys().Certificate), []byte(Keys().Key)))
	return &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
}

// ClientTLS returns the configuration of a client that trusts Keys.
func ClientTLS() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(Keys().Certificate))
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
}

// Serve runs a program until the test ends, and waits until ready returns nil.
func Serve(t *testing.T, command *exec.Cmd, ready func(context.Context) error) {
	t.Helper()
	log := require.Value(os.Create(filepath.Join(t.TempDir(), "log")))
	command.Stdout, command.Stderr = log, log
	require.OK(t, command.Start())
	t.Cleanup(func() {
		_ = command.Process.Kill() // it may have failed to start
		_ = command.Wait()         // it was killed
		_ = log.Close()            // only the program has written
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for err := ready(ctx); err != nil; err = ready(ctx) {
		if ctx.Err() != nil {
			t.Fatalf("%s does not answer: %v\n%s", command.Path, err, require.Value(os.ReadFile(log.Name())))
		}
		sleep.For(ctx, 50*time.Millisecond)
	}
}
