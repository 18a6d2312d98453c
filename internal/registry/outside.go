package registry

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/ca"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/store"
)

// An outsideProof is how a certificate of an organisation's own authority stands in
// the Credential of an auth.Ref.
type outsideProof struct {
	serial string
	keyID  string // of the authority
	key    string // the client's, as keyOf names it
	by     string // the authority
	list   string // its revocation list, if the certificate names one; or byResponder
}

func (p outsideProof) String() string {
	return strings.Join([]string{"outside", p.serial, p.keyID, p.key, p.by, p.list}, ":")
}

func parseOutside(proof string) (outsideProof, bool) {
	f := strings.Split(proof, ":")
	if f[0] != "outside" || len(f) != 6 {
		return outsideProof{}, false
	}
	return outsideProof{f[1], f[2], f[3], f[4], f[5]}, true
}

// A presented certificate is good for whoever presents it.
type presented struct {
	outsideProof // unless it is ours
	expires      time.Time
	authority    *ClientAuthority // nil: ours
}

// present checks whose the certificate of a claim is, before anything else is said
// about the name: so a device learns nothing about other names.
func (r *Registry) present(ctx context.Context, cl claim) (presented, error) {
	if ours, err := r.isOurs(ctx, cl.cert); err != nil {
		return presented{}, err
	} else if ours {
		if owner, err := ca.PrincipalOf(cl.cert); err != nil || owner != cl.principal {
			return presented{}, errOtherName
		}
		return presented{expires: cl.cert.NotAfter}, nil
	}
	all, err := r.authoritiesOf(ctx, cl.principal.Org)
	if err != nil {
		return presented{}, err
	}
	i := slices.IndexFunc(all, func(x ClientAuthority) bool {
		return x.good(r.clock()) && ca.VerifyOutside(x.Certificate, cl.cert, r.clock()) == nil
	})
	if i < 0 {
		return presented{}, errOtherName // it may be another organisation's
	}
	if owner, err := ca.OutsidePrincipal(cl.cert, cl.principal.Org); err != nil || owner != cl.principal {
		return presented{}, errOtherName
	}
	p := presented{authority: &all[i], outsideProof: outsideProof{serial: serialOf(cl.cert), keyID: ca.KeyIDOf(all[i].Certificate),
		key: keyOf(cl.cert.RawSubjectPublicKeyInfo), by: all[i].ID}}
	p.expires = cl.cert.NotAfter
	if end := all[i].Certificate.NotAfter; end.Before(p.expires) {
		p.expires = end
	}
	if url := ca.ListOf(cl.cert); url != "" {
		p.list = textHash([]byte(url))[:16]
		err = r.lists.know(ctx, r, &all[i], p.list, url, ca.PointOf(cl.cert))
	} else if url := ca.ResponderOf(cl.cert); url != "" {
		p.list = byResponder
		err = r.statuses.know(ctx, r, &all[i], cl.principal, cl.cert, url)
	} else if len(cl.cert.OCSPServer)+len(cl.cert.CRLDistributionPoints) > 0 {
		p.list = unreadable
	}
	if err != nil {
		return presented{}, err
	}
	return p, r.checkOutside(ctx, cl.principal.Org, p.outsideProof)
}

// isOurs reports whether our own authority has signed a certificate. As long as no
// organisation has brought one, TLS lets no others in.
func (r *Registry) isOurs(ctx context.Context, cert *x509.Certificate) (bool, error) {
	if others, err := r.hasOutside(ctx); err != nil || !others {
		return true, err
	}
	err := r.issuer.VerifyClient(ctx, []*x509.Certificate{cert})
	if errs.CodeOf(err) == errs.Unauthenticated {
		return false, nil
	}
	return err == nil, err
}

// hasOutside reports whether there is, or was since the start, an authority that an
// organisation has brought. It never goes back: a connection that one has let
// through TLS may still be on its way.
func (r *Registry) hasOutside(ctx context.Context) (bool, error) {
	if r.outside.Load() {
		return true, nil
	}
	if r.onlyOurs.Load() {
		return r.outside.Load(), nil // it may have changed in between
	}
	n := 0
	err := r.db.View(store.ForAll(ctx), func(tx *store.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM client_authority`).Scan(&n)
	})
	if err != nil {
		return true, fmt.Errorf("count authorities: %w", err)
	}
	if n > 0 {
		r.outside.Store(true)
	}
	r.onlyOurs.Store(n == 0)
	return r.outside.Load(), nil
}

// VerifyOutside is for the TLS handshake: it lets a certificate through that an
// authority of some organisation has signed. Of which, and whose it is, is decided
// when the client has said who it is.
func (r *Registry) VerifyOutside(ctx context.Context, cert *x509.Certificate) error {
	if others, err := r.hasOutside(ctx); err != nil || !others {
		return cmp.Or(err, auth.ErrUnknownAuthority)
	}
	const q = `SELECT ` + authorityColumns + ` FROM client_authority WHERE subject = $1 AND active AND proved_at <> 0 ORDER BY id LIMIT 100`
	all, err := list[ClientAuthority](store.ForAll(ctx), r, q, textHash(cert.RawIssuer))
	if err != nil {
		return err
	}
	refused := auth.ErrUnknownAuthority
	for _, x := range all {
		if !x.good(r.clock()) {
			continue
		}
		err := ca.VerifyOutside(x.Certificate, cert, r.clock())
		if err == nil {
			return nil
		}
		if cert.CheckSignatureFrom(x.Certificate) == nil {
			refused = errs.Wrap(errs.Unauthenticated, err, "the certificate is not good for a client")
		}
	}
	return refused
}

// authoritiesOf returns the authorities of an organisation, as remembered or else
// as the store has them.
func (r *Registry) authoritiesOf(ctx context.Context, org auth.OrgID) ([]ClientAuthority, error) {
	have, generation := r.brought.get(org)
	if have != nil {
		return *have, nil
	}
	all, err := list[ClientAuthority](forOrg(ctx, org), r, `SELECT `+authorityColumns+` FROM client_authority WHERE org = $1 ORDER BY id`, org)
	if err != nil {
		return nil, fmt.Errorf("read authorities: %w", err)
	}
	r.brought.put(org, &all, generation)
	return all, nil
}

// checkOutside checks that a certificate of an organisation's own authority is still
// good: the authority is, and has not revoked it.
func (r *Registry) checkOutside(ctx context.Context, org auth.OrgID, p outsideProof) error {
	all, err := r.authoritiesOf(ctx, org)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(x ClientAuthority) bool { return x.ID == p.by && x.good(r.clock()) })
	if i < 0 {
		return errCertificateBad
	}
	if p.list == "" {
		return nil // it says that nobody can revoke it; a lock can
	}
	look := r.lists.revoked
	if p.list == byResponder {
		look = r.statuses.revoked
	}
	revoked, err := look(all[i].Org, p, r.clock())
	switch {
	case revoked:
		return errCertificateBad
	case err != nil && all[i].Unchecked:
		return nil
	}
	return err
}

// provision makes a device known that came with a certificate of an authority that
// may do so. Its token is nobody's.
func (r *Registry) provision(ctx context.Context, cl claim, by *ClientAuthority) error {
	typ, id := cl.principal.TypeAndID()
	if by == nil || !slices.Contains(by.Types, typ) {
		return errNobody
	}
	if err := r.unlocked(ctx, lockedPrincipal(cl.principal)); err != nil {
		return err
	}
	f, err := r.newFresh(cl.principal)
	if err != nil {
		return err
	}
	d := Device{Org: cl.principal.Org, Type: typ, ID: id, Maker: cl.principal}
	err = r.change(forOrg(ctx, d.Org), Actor{Principal: cl.principal, Address: addressText(cl.address)}, func(tx *store.Tx) (effect, error) {
		made, err := r.insertDevice(ctx, tx, d, f)
		e := effect{org: d.Org, action: "device.provision", target: typ + ":" + id, affected: made.affected(), authorities: true,
			detail: map[string]any{"class": made.Class, "authority": by.ID}}
		if err != nil {
			return e, err
		}
		if kindOf(made.Class) != cl.principal.Kind {
			return e, errNobody
		}
		const q = `UPDATE client_authority SET made = made + 1 WHERE org = $1 AND id = $2 AND made < most AND active`
		res, err := tx.ExecContext(ctx, q, d.Org, by.ID)
		return e, found(res, err, errs.E(errs.Denied, "the authority %q has made as many devices known as it may", by.Name))
	})
	switch errs.CodeOf(err) {
	case errs.Conflict:
		return nil // the same device came twice at once
	case errs.NotFound:
		return errNobody // the type is not there
	}
	return err
}

// noteOutside notes that a device came with a certificate of its organisation's own
// authority, for who asks which devices comply with a policy.
func (r *Registry) noteOutside(ctx context.Context, p auth.Principal, with presented) error {
	typ, id := p.TypeAndID()
	ctx = forOrg(ctx, p.Org)
	known := 0
	err := r.db.View(ctx, func(tx *store.Tx) error {
		const q = `SELECT COUNT(*) FROM client_certificate WHERE org = $1 AND type = $2 AND device = $3 AND authority = $4 AND ends_at >= $5`
		return tx.QueryRowContext(ctx, q, p.Org, typ, id, with.by, micros(with.expires)).Scan(&known)
	})
	if err == nil && known == 0 {
		err = r.db.Update(ctx, func(tx *store.Tx) error {
			const q = `INSERT INTO client_certificate (org, type, device, authority, ends_at) VALUES ($1, $2, $3, $4, $5)
				ON CONFLICT (org, type, device) DO UPDATE SET authority = excluded.authority, ends_at = excluded.ends_at`
			_, err := tx.ExecContext(ctx, q, p.Org, typ, id, with.by, micros(with.expires))
			return err
		})
	}
	return wrap("note certificate", err)
}
