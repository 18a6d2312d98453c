package node

import (
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/server/config"
)

// serverCAFile holds the top of the operator's certificate chain, and our own roots for
// the names that the operator's certificate lacks.
const serverCAFile = "server-ca.pem"

// TrustFile returns the CA file for clients that reach the server as host, or "" if
// the system's authorities will do.
func (n *Node) TrustFile(host string) string {
	switch anchor, own := n.certificates.Trust(host); {
	case own:
		return n.CAFile()
	case anchor != nil:
		return n.folder.join(serverCAFile)
	}
	return ""
}

// writeTrust writes serverCAFile, if the printed commands or the edge agent need it.
func (n *Node) writeTrust() error {
	for _, host := range []string{n.Host(), "localhost"} {
		if anchor, _ := n.certificates.Trust(host); anchor != nil {
			return n.folder.write(serverCAFile, append(anchor, n.ca.RootPEM()...), 0o644)
		}
	}
	return nil
}

// CheckCertificate returns why some clients would refuse the configured certificate, or
// an error if the server would not start with it.
func CheckCertificate(c config.Config) (warnings []string, err error) {
	if c.TLS.Certificate == "" {
		return nil, nil
	}
	return servercert.CheckFiles(c.TLS.Certificate, c.TLS.Key)
}
