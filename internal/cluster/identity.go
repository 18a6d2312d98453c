package cluster

import (
	"crypto/ed25519"
	"crypto/tls"

	"github.com/keepmq/keepmq/internal/base/pinnedtls"
)

// tlsName is the name in every node's certificate. Nodes are told apart by their keys.
const tlsName = "node.keepmq.internal"

type identity struct {
	key  ed25519.PrivateKey
	cert tls.Certificate
}

func newIdentity(key ed25519.PrivateKey) (*identity, error) {
	cert, err := pinnedtls.Certificate(key, tlsName)
	return &identity{key, cert}, err
}

func (i *identity) public() ed25519.PublicKey { return i.key.Public().(ed25519.PublicKey) }

// serverTLS makes every client prove that it holds a key. route checks whose key it is.
func (i *identity) serverTLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{i.cert}, ClientAuth: tls.RequireAnyClientCert,
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
}

func (i *identity) clientTLS(server ed25519.PublicKey) (*tls.Config, error) {
	roots, err := pinnedtls.Trust(server)
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{i.cert}, RootCAs: roots, ServerName: tlsName,
		DynamicRecordSizingDisabled: true}, err
}
