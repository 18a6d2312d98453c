package node

import (
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/server/config"
)

// serverCAFile holds the top of the operator's certificate chain, and our own roots for
// the names that the operator's certificate lacks.
const serverCAFile = "server-ca.pem"

// trustFile returns the CA file for clients that reach the server as host, or "" if
// the system's authorities will do.
func (p *portTLS) trustFile(host string) string {
	switch anchor, own := p.certificates.Trust(host); {
	case own:
		return p.CAFile()
	case anchor != nil:
		return p.folder.join(serverCAFile)
	}
	return ""
}

// writeTrust writes serverCAFile, if the printed commands or the edge agent need it.
func (p *portTLS) writeTrust() error {
	for _, host := range []string{p.Host(), "localhost"} {
		if anchor, _ := p.certificates.Trust(host); anchor != nil {
			return p.folder.write(serverCAFile, append(anchor, p.ca.RootPEM()...), 0o644)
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
