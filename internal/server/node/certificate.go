package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/pki/servercert"
	"github.com/keepmq/keepmq/internal/server/api"
	"github.com/keepmq/keepmq/internal/server/console"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

// names returns the host names and addresses under which this machine may be
// reached, which the server certificate carries.
func (n *Node) names() (hosts []string, ips []net.IP) {
	domain := n.config.Domain
	hosts = []string{"localhost", domain, "*.messaging." + domain, "*." + domain}
	if host, err := os.Hostname(); err == nil {
		hosts = append(hosts, host)
	}
	ips = []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}
	more := n.config.Names
	if p := n.placed; p != nil && p.names != nil {
		more = slices.Concat(more, p.names())
	}
	for _, name := range more {
		if ip := net.ParseIP(name); ip != nil {
			ips = append(ips, ip)
		} else {
			hosts = append(hosts, name)
		}
	}
	if addrs, err := net.InterfaceAddrs(); err == nil {
		for _, a := range addrs {
			if p, ok := a.(*net.IPNet); ok && !p.IP.IsLinkLocalUnicast() {
				ips = append(ips, p.IP)
			}
		}
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	slices.SortFunc(ips, func(a, b net.IP) int { return slices.Compare(a.To16(), b.To16()) })
	return hosts, slices.CompactFunc(ips, net.IP.Equal)
}

// renewCertificate takes the server certificate that fits the machine's names and
// our authorities now: the one in use, or a new one. Before, it writes the roots
// where clients of this machine find them.
func (n *Node) renewCertificate(ctx context.Context) error {
	n.renewing.Lock()
	defer n.renewing.Unlock()
	hosts, ips := n.names()
	cert, err := n.ca.ServerCertificate(ctx, hosts, ips)
	if err != nil {
		return fmt.Errorf("server certificate: %w", err)
	}
	if roots := n.ca.RootPEM(); !bytes.Equal(roots, n.rootsWritten) {
		if err := n.folder.write("ca.pem", roots, 0o644); err != nil {
			return err
		}
		n.rootsWritten = roots
	}
	n.certificates.SetOwn(&cert)
	return n.writeTrust()
}

// statusURL returns where others learn which of our certificates are revoked, or ""
// if this server has no name that they could ask.
func (n *Node) statusURL() string {
	if url := n.config.TLS.StatusURL; url != "" {
		return url
	}
	_, port, err := net.SplitHostPort(n.config.HTTPS.Listen)
	if err != nil || port == "0" || !strings.Contains(n.config.Domain, ".") || strings.HasSuffix(n.config.Domain, ".localhost") {
		return ""
	}
	return "https://" + net.JoinHostPort(n.config.Domain, port) + strings.TrimSuffix(api.PublishedBase, "/")
}

// rollover are the authorities of the node. What is changed through them is in use when
// the change returns.
type rollover struct {
	*ca.CA
	n *Node
}

func (a rollover) Rotate(ctx context.Context, by audit.Event, root bool) error {
	if err := a.CA.Rotate(ctx, by, root); err != nil {
		return err
	}
	return a.n.renewCertificate(ctx)
}

// RevokeAuthority ends what was connected with certificates below the authority.
func (a rollover) RevokeAuthority(ctx context.Context, by audit.Event, serial string, reason int) (ca.Fall, error) {
	var f ca.Fall
	err := a.n.registry.ChangeOutside(ctx, func() (err error) {
		f, err = a.CA.RevokeAuthority(ctx, by, serial, reason)
		// Whatever err is: the commit may have happened.
		return errors.Join(err, a.n.registry.Certificates.Fallen(ctx, f.Orgs))
	})
	if err != nil {
		return f, err
	}
	return f, a.n.renewCertificate(ctx)
}

func (a rollover) InstallIssuing(ctx context.Context, by audit.Event, text []byte) error {
	if err := a.CA.InstallIssuing(ctx, by, text); err != nil {
		return err
	}
	return a.n.renewCertificate(ctx)
}

func (a rollover) Retire(ctx context.Context, by audit.Event, serial string) error {
	if err := a.CA.Retire(ctx, by, serial); err != nil {
		return err
	}
	return a.n.renewCertificate(ctx)
}

// openCertificates opens what is shown beside the certificate of our own
// authority.
func (n *Node) openCertificates(ctx context.Context) (err error) {
	t := n.config.TLS
	c := servercert.Config{CertificateFile: t.Certificate, KeyFile: t.Key, DB: n.db, Ring: n.ring, Log: n.log, Organisations: n.registry.Hostnames.ShownCertificates, Chosen: n.reconfigure}
	if a := t.ACME; a.Directory != "" {
		c.ACME = &servercert.ACME{Directory: a.Directory, Names: a.Names, Email: a.Email, KeyID: a.EABKeyID}
		if c.ACME.Roots, err = authorities("tls.acme.ca", a.CA); err != nil {
			return err
		}
		if a.EABKeyFile != "" {
			if c.ACME.Key, err = readSecret("tls.acme.eab_key_file", a.EABKeyFile); err != nil {
				return err
			}
		}
	}
	n.certificates, err = servercert.Open(ctx, c)
	return err
}

// keepCertificate renews the server certificate in time, and when the
// machine's names change, until ctx ends. Connections that are open keep theirs.
// It renews the keys of session tickets too.
func (n *Node) keepCertificate(ctx context.Context) {
	background.Every(ctx, 10*time.Minute, func() {
		if err := n.renewCertificate(ctx); err != nil && ctx.Err() == nil {
			n.log.Error("the server certificate could not be checked; the current one stays in use", "err", err)
		}
		if err := n.renewTickets(ctx, time.Now()); err != nil && ctx.Err() == nil {
			n.log.Error("the keys of session tickets could not be renewed; the current ones stay in use", "err", err)
		}
		if _, err := n.ca.Prune(ctx); err != nil && ctx.Err() == nil {
			n.log.Error("the ledger of certificates could not be pruned", "err", err)
		}
	})
}

// tlsConfig is what both ports speak. A client certificate is asked for and,
// if there is one, must be ours. names says whose; nil: that is not told.
func (n *Node) tlsConfig(t *tickets, names *x509.CertPool, protocols ...string) *tls.Config {
	c := serverTLS(t, n.certificates.Get, n.verifyClient)
	c.ClientCAs, c.NextProtos = names, protocols
	return c
}

// serverTLS is what all public ports have in common.
func serverTLS(t *tickets, get func(*tls.ClientHelloInfo) (*tls.Certificate, error), verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		CipherSuites: []uint16{ // of TLS 1.2: forward secrecy and authenticated encryption only
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
			tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		},
		GetCertificate:   get,
		ClientAuth:       tls.RequestClientCert,
		VerifyConnection: verify,
		WrapSession:      t.wrap,
		UnwrapSession:    t.unwrap,
	}
}

// reached returns how clients reach the broker. They need our own authority unless the
// operator has another sign for the server's name.
func (n *Node) reached() console.Server {
	at := console.Server{Host: n.DeviceHost(), MQTTPort: n.MQTTPort(), URL: n.URL(), Authority: n.ca.RootPEM()}
	if n.config.HTTPS.URL == "" {
		at.URL = "https://" + net.JoinHostPort(n.hostOf(n.httpsListener.Addr()), strconv.Itoa(n.HTTPSPort()))
	}
	if anchor, own := n.certificates.Trust(at.Host); !own {
		at.Authority = anchor
	}
	return at
}
