package ca

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	serverLife  = 90 * 24 * time.Hour
	serverNames = 200 // how many names and addresses a server certificate may have
)

// ServerCertificate returns the server's certificate for these names and
// addresses, with its key and chain. It is the same at every call until its
// names change, two thirds of its life are over, or it was revoked: then there
// is a new one, with a new key.
func (c *CA) ServerCertificate(ctx context.Context, hosts []string, ips []net.IP) (tls.Certificate, error) {
	cert, err := c.serverCertificate(ctx, hosts, ips)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("server certificate: %w", err)
	}
	return cert, nil
}

func (c *CA) serverCertificate(ctx context.Context, hosts []string, ips []net.IP) (tls.Certificate, error) {
	hosts, ips, err := cleanNames(hosts, ips)
	if err != nil {
		return tls.Certificate{}, err
	}
	have, err := c.readServer(ctx)
	if err != nil {
		return tls.Certificate{}, err
	}
	if _, err := c.issuer(ctx); err != nil { // it makes the next authority if one is due
		return tls.Certificate{}, err
	}
	_, via := c.state.Load().shown(c.clock())
	if have.Leaf != nil && c.fresh(have.Leaf) && sameNames(have.Leaf, hosts, ips) && bytes.Equal(have.Certificate[1], via.Raw) {
		revoked, err := c.Revoked(ctx, have.Leaf.SerialNumber)
		if err != nil || !revoked {
			return have, err
		}
	}
	return c.issueServer(ctx, hosts, ips)
}

func (c *CA) fresh(leaf *x509.Certificate) bool {
	now := c.clock()
	renew := leaf.NotBefore.Add(leaf.NotAfter.Sub(leaf.NotBefore) / 3 * 2)
	return !now.Before(leaf.NotBefore) && now.Before(renew)
}

// readServer returns the stored certificate, or none.
func (c *CA) readServer(ctx context.Context) (tls.Certificate, error) {
	var serial string
	var chain, sealed []byte
	const q = `SELECT serial, chain, sealed_key FROM ca_server WHERE id = 1`
	err := store.Row(store.ForAll(ctx), c.db, q).Scan(&serial, &chain, &sealed)
	if errors.Is(err, sql.ErrNoRows) {
		return tls.Certificate{}, nil
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	certs, err := x509.ParseCertificates(chain)
	if err != nil || len(certs) < 2 {
		return tls.Certificate{}, errs.Wrap(errs.Unavailable, err, "the stored server certificate is damaged; restore a backup")
	}
	key, err := openKey(c.ring, serial, sealed, certs[0].PublicKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tlsCertificate(certs, key), nil
}

func tlsCertificate(chain []*x509.Certificate, key crypto.Signer) tls.Certificate {
	out := tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, cert := range chain {
		out.Certificate = append(out.Certificate, cert.Raw)
	}
	return out
}

func (c *CA) issueServer(ctx context.Context, hosts []string, ips []net.IP) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("make key: %w", err)
	}
	var chain []*x509.Certificate
	if c.from != nil {
		chain, err = c.askServer(ctx, key, hosts, ips)
	} else {
		chain, err = c.signServer(ctx, key.Public(), hosts, ips, func(tx *store.Tx, chain []*x509.Certificate) error {
			return c.keepServer(ctx, tx, chain, key)
		})
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	return tlsCertificate(chain, key), nil
}

// signServer issues a certificate for a server that has the key of pub, and
// returns it with those between it and the root. keep, if not nil, gets them in the
// transaction that completes.
func (c *CA) signServer(ctx context.Context, pub crypto.PublicKey, hosts []string, ips []net.IP,
	keep func(*store.Tx, []*x509.Certificate) error) ([]*x509.Certificate, error) {
	if _, err := c.issuer(ctx); err != nil { // it makes the next authority if one is due
		return nil, err
	}
	a, via := c.state.Load().shown(c.clock())
	tbs := &x509.Certificate{
		Subject: pkix.Name{CommonName: "KeepMQ server"}, DNSNames: hosts, IPAddresses: ips,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	who := auth.Principal{Kind: auth.System, ID: profileServer}
	var chain []*x509.Certificate
	also := func(tx *store.Tx, cert *x509.Certificate) error {
		chain = []*x509.Certificate{cert, via}
		if keep == nil {
			return nil
		}
		return keep(tx, chain)
	}
	_, err := c.issue(ctx, a, entry{profile: profileServer, principal: who, tbs: tbs, key: pub}, serverLife, also,
		audit.Event{Actor: self(), Action: "certificate.sign", Target: profileServer,
			Detail: map[string]any{"names": append(slices.Clone(hosts), ipStrings(ips)...)}})
	return chain, err
}

// keepServer stores the certificate that the server shows, with its key.
func (c *CA) keepServer(ctx context.Context, tx *store.Tx, chain []*x509.Certificate, key *ecdsa.PrivateKey) error {
	serial := hexSerial(chain[0].SerialNumber)
	sealed, err := sealKey(c.ring, serial, key)
	if err != nil {
		return err
	}
	var raw []byte
	for _, cert := range chain {
		raw = append(raw, cert.Raw...)
	}
	const q = `INSERT INTO ca_server (id, serial, chain, sealed_key) VALUES (1, $1, $2, $3)
		ON CONFLICT (id) DO UPDATE SET serial = excluded.serial, chain = excluded.chain, sealed_key = excluded.sealed_key`
	return store.Exec(ctx, tx, q, serial, raw, sealed)
}

// cleanNames checks names and addresses and brings them into one form and order.
func cleanNames(hosts []string, ips []net.IP) ([]string, []net.IP, error) {
	if n := len(hosts) + len(ips); n == 0 || n > serverNames {
		return nil, nil, errs.E(errs.Invalid, "a server certificate needs 1 to %d names and addresses, not %d", serverNames, n)
	}
	var h []string
	for _, name := range hosts {
		name = strings.ToLower(strings.TrimSuffix(name, "."))
		if !hostName(name) {
			return nil, nil, errs.E(errs.Invalid, "%q is not a host name", name)
		}
		h = append(h, name)
	}
	var a []net.IP
	for _, ip := range ips {
		if ip.To16() == nil {
			return nil, nil, errs.E(errs.Invalid, "an address of the server is not an IP address")
		}
		if v4 := ip.To4(); v4 != nil {
			ip = v4
		}
		a = append(a, ip)
	}
	slices.Sort(h)
	slices.SortFunc(a, func(x, y net.IP) int { return strings.Compare(x.String(), y.String()) })
	return slices.Compact(h), slices.CompactFunc(a, net.IP.Equal), nil
}

// hostName allows a * as the whole first label.
func hostName(s string) bool {
	s = strings.TrimPrefix(s, "*.")
	if s == "" || len(s) > 253 {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || len(label) > 63 {
			return false
		}
		for _, b := range []byte(label) {
			if (b < 'a' || b > 'z') && (b < '0' || b > '9') && b != '-' && b != '_' {
				return false
			}
		}
	}
	return true
}

func sameNames(leaf *x509.Certificate, hosts []string, ips []net.IP) bool {
	return slices.Equal(leaf.DNSNames, hosts) && slices.EqualFunc(leaf.IPAddresses, ips, net.IP.Equal)
}

func ipStrings(ips []net.IP) []string {
	var s []string
	for _, ip := range ips {
		s = append(s, ip.String())
	}
	return s
}
