package node

import (
	"crypto/tls"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// Watson's SDKs call the API at {org}.{domain}. Node.js and OpenSSL accept no wildcard before a single label, such as
// *.localhost. So under such a domain, the server's certificate gets an organisation's exact name when a client
// first asks for it. Listing the names of all organisations would reveal their ids to everybody.

// maxOrgNames bounds these names, and so the certificates that strangers can cause.
const maxOrgNames = 32

// orgNames are the exact names that clients have asked for since the start.
type orgNames struct {
	mu    sync.Mutex // guards names
	names []string
}

func (o *orgNames) all() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.names)
}

// add reports whether host is among the names afterwards.
func (o *orgNames) add(host string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if slices.Contains(o.names, host) {
		return true
	}
	if len(o.names) >= maxOrgNames {
		return false
	}
	o.names = append(o.names, host)
	return true
}

// webCertificate is the GetCertificate of the HTTPS port.
func (p *portTLS) webCertificate(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
	cert, err := p.certificates.Get(h)
	if err != nil || strings.Contains(p.config.Domain, ".") {
		return cert, err
	}
	host := strings.ToLower(h.ServerName)
	label, inDomain := strings.CutSuffix(host, "."+p.config.Domain)
	if !inDomain || cert.Leaf == nil || slices.Contains(cert.Leaf.DNSNames, host) {
		return cert, nil
	}
	org, err := auth.ParseOrgID(label)
	if err != nil {
		return cert, nil //nolint:nilerr // it is some other name
	}
	settings, _ := p.registry.Orgs.TopicsOf(h.Context(), org) // zero if there is none, or it cannot be read
	if !settings.Watson || !p.orgNames.add(host) {
		return cert, nil
	}
	if err := p.renewCertificate(h.Context()); err != nil {
		p.log.Warn("the server certificate lacks a name", "name", host, "err", err)
		return cert, nil
	}
	return p.certificates.Get(h)
}
