package ca

import (
	"bytes"
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const (
	profileOrg = "organisation"
	orgLife    = 2 * year
	orgMargin  = MaxTTL + 30*24*time.Hour // the next one is made so long before the end
)

// orgIssuer returns the authority that signs the clients of org now. The first
// time, and in time before the end, it makes one.
//
// Where its key is, is sealed with the data key of the organisation, read each
// time, and not remembered: with the organisation it is gone.
func (c *CA) orgIssuer(ctx context.Context, org auth.OrgID) (authority, error) {
	if _, err := c.issuer(ctx); err != nil {
		return authority{}, err
	}
	parent := c.state.Load().parentOfOrgs()
	sealer, err := c.ring.Sealer(ctx, org)
	if err != nil {
		return authority{}, err
	}
	ctx = store.ForOrg(ctx, string(org))
	a, err := store.Read(ctx, c.db, func(tx *store.Tx) (authority, error) {
		return c.readOrgAuthority(ctx, tx, sealer, org, "")
	})
	if err == nil && c.orgDue(a.cert, parent) {
		err = c.db.Update(ctx, func(tx *store.Tx) (err error) {
			a, err = c.readOrgAuthority(ctx, tx, sealer, org, "")
			if err != nil || !c.orgDue(a.cert, parent) {
				return err // another has made it in the meantime
			}
			a, err = c.createForOrg(ctx, tx, sealer, org)
			return err
		})
	}
	if err != nil {
		return authority{}, fmt.Errorf("authority of organisation %s: %w", org, err)
	}
	return a, c.inTime(a)
}

// orgDue reports whether an organisation needs another authority than cert: it has
// none, or not of the parent that signs now, or cert is near its end and the next
// one would last longer.
func (c *CA) orgDue(cert, parent *x509.Certificate) bool {
	if cert == nil || !bytes.Equal(cert.AuthorityKeyId, parent.SubjectKeyId) {
		return true
	}
	now := c.clock()
	return now.After(cert.NotAfter.Add(-orgMargin)) && cert.NotAfter.Before(earlier(now.Add(orgLife), parent.NotAfter).Add(-time.Minute))
}

// orgSigner returns the authority of an organisation with that serial number.
func (c *CA) orgSigner(ctx context.Context, serial string) (authority, error) {
	org, err := store.Value[string](store.ForAll(ctx), c.db, `SELECT org FROM ca_org_authority WHERE serial = $1`, serial)
	missing := errs.E(errs.NotFound, "there is no such authority")
	if errors.Is(err, sql.ErrNoRows) {
		return authority{}, missing
	}
	if err != nil {
		return authority{}, fmt.Errorf("look for authority: %w", err)
	}
	sealer, err := c.ring.Sealer(ctx, auth.OrgID(org))
	if err != nil {
		return authority{}, err
	}
	a, err := store.Read(store.ForOrg(ctx, org), c.db, func(tx *store.Tx) (authority, error) {
		return c.readOrgAuthority(ctx, tx, sealer, auth.OrgID(org), serial)
	})
	if err == nil && a.cert == nil {
		err = missing // it was deleted just now
	}
	return a, err
}

// readOrgAuthority returns the authority of org with that serial number, or if it
// is empty the newest that is not revoked, or a zero one.
func (c *CA) readOrgAuthority(ctx context.Context, tx *store.Tx, s *keyring.Sealer, org auth.OrgID, serial string) (authority, error) {
	const q = `SELECT serial, certificate, sealed_key FROM ca_org_authority WHERE org = $1 AND (serial = $2 OR $2 = '' AND ` + notRevoked + `) ORDER BY not_after DESC, serial LIMIT 1`
	var der, sealed []byte
	err := tx.QueryRowContext(ctx, q, string(org), serial).Scan(&serial, &der, &sealed)
	if errors.Is(err, sql.ErrNoRows) {
		return authority{}, nil
	}
	if err != nil {
		return authority{}, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return authority{}, fmt.Errorf("read authority %s: %w", serial, err)
	}
	where, err := s.Open(nil, sealed, []byte(keyPurpose(serial)))
	if err != nil {
		return authority{}, fmt.Errorf("read authority %s: %w", serial, err)
	}
	key, err := c.findKey(ctx, serial, where, cert.PublicKey)
	if err != nil {
		return authority{}, fmt.Errorf("read authority %s: %w", serial, err)
	}
	return authority{cert, key}, nil
}

// createForOrg makes an authority that can sign clients of org and nothing else:
// whatever it signs that names another organisation, or a server, is worth
// nothing to anybody who checks name constraints (RFC 5280, section 4.2.1.10).
func (c *CA) createForOrg(ctx context.Context, tx *store.Tx, s *keyring.Sealer, org auth.OrgID) (authority, error) {
	parent, err := c.signerOfOrgs(ctx, tx)
	if err != nil {
		return authority{}, err
	}
	host := []string{hostOf(org)}
	tbs := &x509.Certificate{
		Subject: c.orgSubject(), NotAfter: c.clock().Add(orgLife), MaxPathLenZero: true,
		ExtKeyUsage:                 []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		PermittedDNSDomainsCritical: true, // of all constraints, whatever its name says
		PermittedURIDomains:         host, PermittedDNSDomains: host, PermittedEmailAddresses: host,
		ExcludedIPRanges: []*net.IPNet{{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)}, {IP: net.IPv6zero, Mask: net.CIDRMask(0, 128)}},
	}
	who := auth.Principal{Org: org, Kind: auth.System, ID: profileOrg}
	return c.establish(ctx, tx, entry{profile: profileOrg, principal: who, tbs: tbs}, &parent, func(cert *x509.Certificate, where []byte) error {
		serial := hexSerial(cert.SerialNumber)
		sealed := s.Seal(nil, where, []byte(keyPurpose(serial)))
		const q = `INSERT INTO ca_org_authority (serial, org, key_id, certificate, sealed_key, not_after) VALUES ($1, $2, $3, $4, $5, $6)`
		return store.Exec(ctx, tx, q, serial, string(org), hex.EncodeToString(cert.SubjectKeyId), cert.Raw, sealed, cert.NotAfter.UnixMicro())
	})
}

// Forget returns what destroys the keys of an organisation's authorities in places
// beside the database. It is for who deletes the organisation, to be called when
// that is committed; what is in the database goes with its data key.
func (c *CA) Forget(ctx context.Context, org auth.OrgID) (func(), error) {
	sealer, err := c.ring.Sealer(ctx, org)
	if err != nil {
		return nil, err
	}
	if c.from != nil { // the other process has them, and deletes the organisation too
		return func() {}, nil
	}
	keys := map[string][]byte{}
	const q = `SELECT serial, sealed_key FROM ca_org_authority WHERE org = $1`
	err = store.Each(store.ForOrg(ctx, string(org)), c.db, func(rows *sql.Rows) error {
		var serial string
		var sealed []byte
		err := rows.Scan(&serial, &sealed)
		if err != nil {
			return err
		}
		if keys[serial], err = sealer.Open(nil, sealed, []byte(keyPurpose(serial))); err != nil {
			return err
		}
		return nil
	}, q, string(org))
	if err != nil {
		return nil, fmt.Errorf("read keys of organisation %s: %w", org, err)
	}
	return func() {
		for serial, where := range keys {
			c.destroyKey(context.WithoutCancel(ctx), serial, where)
		}
	}, nil
}

// parentOfOrgs returns who signs the authorities of organisations: the issuing
// authority, unless it may not. Those of installations that are older than the
// authorities of organisations may not, and there the root does.
func (s *state) parentOfOrgs() *x509.Certificate {
	if a := s.issuing[0].cert; !a.MaxPathLenZero {
		return a
	}
	return s.roots[0].cert
}

// signerOfOrgs returns parentOfOrgs with its key.
func (c *CA) signerOfOrgs(ctx context.Context, tx *store.Tx) (authority, error) {
	s, err := c.read(ctx, tx)
	if err != nil {
		return authority{}, err
	}
	for _, a := range slices.Concat(s.issuing, s.roots) {
		if a.cert.Equal(c.state.Load().parentOfOrgs()) {
			return a, nil
		}
	}
	return authority{}, errs.E(errs.Unavailable, "the certificate authority is being replaced; try again")
}

// orgSubject is the name of the authorities of all organisations; their keys tell
// them apart. So the server can say whose certificates it takes, as some clients
// want to know before they send one, without telling strangers who its
// organisations are.
func (c *CA) orgSubject() pkix.Name {
	return pkix.Name{Organization: []string{"KeepMQ"}, CommonName: "KeepMQ clients " + c.Mark()}
}

// Mark returns what tells this authority's names from those of others.
func (c *CA) Mark() string {
	if c.from != nil {
		return c.from.Mark()
	}
	if c.mark != "" {
		return c.mark
	}
	return markOf(c.ring)
}
