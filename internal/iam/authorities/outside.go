package authorities

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Presented certificate is good for whoever presents it.
type Presented struct {
	records.OutsideProof // unless it is ours
	Expires              time.Time
	Authority            *ClientAuthority // nil: ours
}

// Present checks whose the certificate of a claim is, before anything else is said
// about the name: so a device learns nothing about other names.
func Present(ctx context.Context, r *Service, cl records.Claim) (Presented, error) {
	if ours, err := r.isOurs(ctx, cl.Cert); err != nil {
		return Presented{}, err
	} else if ours {
		if owner, err := ca.PrincipalOf(cl.Cert); err != nil || owner != cl.Principal {
			return Presented{}, refusals.ErrOtherName
		}
		return Presented{Expires: cl.Cert.NotAfter}, nil
	}
	all, err := r.authoritiesOf(ctx, cl.Principal.Org)
	if err != nil {
		return Presented{}, err
	}
	i := slices.IndexFunc(all, func(x ClientAuthority) bool { return x.ID == cl.SignedBy && x.good(r.core.Clock()) })
	if i < 0 || !all[i].fits(cl) {
		return Presented{}, refusals.ErrOtherName // it may be another organisation's
	}
	p := Presented{Authority: &all[i], OutsideProof: records.OutsideProof{Serial: certificates.SerialOf(cl.Cert), KeyID: ca.KeyIDOf(all[i].Certificate),
		Key: certificates.KeyOf(cl.Cert.RawSubjectPublicKeyInfo), By: all[i].ID, Identity: string(all[i].Identity)}}
	p.Expires = cl.Cert.NotAfter
	for _, c := range slices.Concat(cl.Intermediates, []*x509.Certificate{all[i].Certificate}) {
		if c.NotAfter.Before(p.Expires) {
			p.Expires = c.NotAfter
		}
	}
	issuer, issuerKey := all[i], "" // who signs the certificate's revocation list
	if n := len(cl.Intermediates); n > 0 {
		issuer.Certificate, issuerKey = cl.Intermediates[0], string(cl.Intermediates[0].RawSubjectPublicKeyInfo)
		p.Via = certificates.SerialOf(cl.Intermediates[n-1])
	}
	if url := ca.ListOf(cl.Cert); url != "" {
		p.List = textHash([]byte(url + issuerKey))[:16]
		err = r.lists.know(ctx, r, &issuer, p.List, url, ca.PointOf(cl.Cert))
	} else if url := ca.ResponderOf(cl.Cert); url != "" && p.Via == "" { // answers are kept by serial, which only one issuer keeps unique
		p.List = byResponder
		err = r.statuses.know(ctx, r, &all[i], cl.Principal, cl.Cert, url)
	} else if len(cl.Cert.OCSPServer)+len(cl.Cert.CRLDistributionPoints) > 0 {
		p.List = unreadable
	}
	if err != nil {
		return Presented{}, err
	}
	return p, CheckOutside(ctx, r, auth.Ref{Principal: cl.Principal}, p.OutsideProof)
}

// isOurs reports whether our own authority has signed a certificate. As long as no
// organisation has brought one, TLS lets no others in.
func (r *Service) isOurs(ctx context.Context, cert *x509.Certificate) (bool, error) {
	if others, err := r.hasOutside(ctx); err != nil || !others {
		return true, err
	}
	err := r.core.Issuer.VerifyClient(ctx, []*x509.Certificate{cert})
	if errs.CodeOf(err) == errs.Unauthenticated {
		return false, nil
	}
	return err == nil, err
}

// hasOutside reports whether there is, or was since the start, an authority that an
// organisation has brought. It never goes back: a connection that one has let
// through TLS may still be on its way.
func (r *Service) hasOutside(ctx context.Context) (bool, error) {
	if r.outside.Load() {
		return true, nil
	}
	if r.onlyOurs.Load() {
		return r.outside.Load(), nil // it may have changed in between
	}
	n := 0
	err := store.Row(store.ForAll(ctx), r.core.DB, `SELECT COUNT(*) FROM client_authority`).Scan(&n)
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
func (r *Service) VerifyOutside(ctx context.Context, cert *x509.Certificate, sent ...*x509.Certificate) error {
	_, err := r.findSigner(ctx, cert, sent)
	if errors.As(err, new(*UnusableError)) {
		return nil // the login ignores the certificate, and can tell the organisation why
	}
	return err
}

// authoritiesOf returns the authorities of an organisation, as remembered or else
// as the store has them.
func (r *Service) authoritiesOf(ctx context.Context, org auth.OrgID) ([]ClientAuthority, error) {
	have, generation := r.brought.Get(org)
	if have != nil {
		return *have, nil
	}
	all, err := store.Read(iam.ForOrg(ctx, org), r.core, func(tx *store.Tx) ([]ClientAuthority, error) { return readAuthorities(ctx, tx, org) })
	if err != nil {
		return nil, err
	}
	r.brought.Put(org, &all, generation)
	return all, nil
}

// CheckOutside checks that a certificate of an organisation's own authority is still
// good: the authority is, and has not revoked it.
func CheckOutside(ctx context.Context, r *Service, ref auth.Ref, p records.OutsideProof) error {
	all, err := r.authoritiesOf(ctx, ref.Principal.Org)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(x ClientAuthority) bool { return x.ID == p.By && x.good(r.core.Clock()) })
	if i < 0 || all[i].revokes(cmp.Or(p.Via, p.Serial)) {
		return refusals.ErrCertificateBad
	}
	if cmp.Or(ca.Identity(p.Identity), ca.IdentityWatson) != all[i].Identity && !ref.ForWill {
		return refusals.ErrCredentialChanged // the certificate may name somebody else now
	}
	if p.List == "" {
		return nil // it says that nobody can revoke it; a lock can
	}
	look := r.lists.revoked
	if p.List == byResponder {
		look = r.statuses.revoked
	}
	revoked, err := look(all[i].Org, p, r.core.Clock())
	switch {
	case revoked:
		return refusals.ErrCertificateBad
	case err != nil && all[i].Unchecked && !errors.Is(err, errNotFollowed):
		return nil
	}
	return err
}

// Provision registers a device or a user that came with a certificate of an authority that
// may do so. Its token is nobody's.
func Provision(ctx context.Context, r *Service, cl records.Claim, by *ClientAuthority) error {
	if cl.Principal.Kind == auth.User {
		return r.provisionUser(ctx, cl, by)
	}
	typ, id := cl.Principal.TypeAndID()
	if by == nil || !slices.Contains(by.Types, typ) {
		return refusals.ErrNobody
	}
	if err := r.access.Unlocked(ctx, access.LockedPrincipal(cl.Principal)); err != nil {
		return err
	}
	f, err := r.tokens.NewFresh(cl.Principal)
	if err != nil {
		return err
	}
	d := records.Device{Org: cl.Principal.Org, Type: typ, ID: id, Maker: cl.Principal}
	err = r.core.Change(iam.ForOrg(ctx, d.Org), iam.Actor{Principal: cl.Principal, Address: iam.AddressText(cl.Address)}, func(tx *store.Tx) (iam.Effect, error) {
		if err := r.checkNoLoginClient(ctx, tx, d.Org, id, cl.Principal.ID); err != nil {
			return iam.Effect{}, err
		}
		made, err := devices.Insert(ctx, r.devices, tx, d, f)
		e := iam.Effect{Org: d.Org, Action: "device.provision", Target: typ + ":" + id, Authorities: true,
			Detail: map[string]any{"class": made.Class, "authority": by.ID}}
		if err != nil {
			return e, err
		}
		if records.KindOf(made.Class) != cl.Principal.Kind {
			return e, refusals.ErrNobody
		}
		e.Affected, err = devices.Affected(ctx, tx, made)
		if err != nil {
			return e, err
		}
		return e, countRegistered(ctx, tx, by, "devices")
	})
	switch errs.CodeOf(err) {
	case errs.Conflict:
		return nil // the same device came twice at once
	case errs.Invalid:
		return notRegistered(errs.Message(err))
	case errs.NotFound:
		return refusals.ErrNobody // the type is not there
	}
	return err
}

// NoteOutside notes that a device came with a certificate of its organisation's own
// authority, for who asks which devices comply with a policy.
func NoteOutside(ctx context.Context, r *Service, p auth.Principal, with Presented) error {
	typ, id := p.TypeAndID()
	ctx = iam.ForOrg(ctx, p.Org)
	known := 0
	err := r.core.DB.View(ctx, func(tx *store.Tx) error {
		const q = `SELECT COUNT(*) FROM client_certificate WHERE org = $1 AND type = $2 AND device = $3 AND authority = $4 AND ends_at >= $5`
		return tx.QueryRowContext(ctx, q, p.Org, typ, id, with.By, with.Expires.UnixMicro()).Scan(&known)
	})
	if err == nil && known == 0 {
		err = r.core.DB.Update(ctx, func(tx *store.Tx) error {
			const q = `INSERT INTO client_certificate (org, type, device, authority, ends_at) VALUES ($1, $2, $3, $4, $5)
				ON CONFLICT (org, type, device) DO UPDATE SET authority = excluded.authority, ends_at = excluded.ends_at`
			return store.Exec(ctx, tx, q, p.Org, typ, id, with.By, with.Expires.UnixMicro())
		})
	}
	return errs.While("note certificate", err)
}
