package authorities

import (
	"context"
	"crypto/x509"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/pki/ca"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxIntermediates is how many certificates may stand between a client's and its authority.
const maxIntermediates = 3

// A Signer is the organisation's authority that has issued a client certificate.
type Signer struct {
	ClientAuthority
	Intermediates []*x509.Certificate // the certificate's issuer first
}

// An UnusableError says that the authority which signed a client certificate admits nobody at present.
// Such a certificate counts as none. Only the authority's organisation may see the text.
type UnusableError struct {
	Org  auth.OrgID
	text string
}

func (e *UnusableError) Error() string { return e.text }

// unusable says why x, which is proved, is not good.
func (x *ClientAuthority) unusable() *UnusableError {
	why := "expired on " + x.Certificate.NotAfter.UTC().Format(time.DateOnly) + "; add its new certificate with keepmq authority create"
	switch {
	case !x.Active:
		why = "is not active; to admit its clients, run keepmq authority set " + x.ID + " --active"
	case x.RevokedByIssuer:
		why = "is revoked by the uploaded list of a CA above it"
	}
	return &UnusableError{x.Org, "the certificate's authority " + x.label() + " " + why}
}

// SignerOf returns the authority of a certificate, or nil if no organisation trusts an authority for it. The
// parameter sent has the other certificates that the client has sent. The error may be an *UnusableError.
func SignerOf(ctx context.Context, r *Service, cert *x509.Certificate, sent []*x509.Certificate) (*Signer, error) {
	by, err := r.findSigner(ctx, cert, sent)
	if err != nil && errs.CodeOf(err) != errs.Unauthenticated {
		return nil, err
	}
	return by, nil
}

// findSigner walks up a client's chain to the first certificate that a proved authority has
// signed. That authority decides, even if it is disabled. One key signs for one organisation,
// so a chain never leads to two.
func (r *Service) findSigner(ctx context.Context, cert *x509.Certificate, sent []*x509.Certificate) (*Signer, error) {
	others, err := r.hasOutside(ctx)
	if err != nil {
		return nil, err
	}
	var between []*x509.Certificate
	for top := cert; others && top != nil && len(between) <= maxIntermediates; between = append(between, top) {
		all, err := r.issuersOf(ctx, top)
		if err != nil {
			return nil, err
		}
		if len(all) > 0 {
			return r.chooseSigner(all, cert, between)
		}
		top = ca.IssuerAmong(sent, top)
	}
	return nil, auth.ErrUnknownAuthority
}

// issuersOf returns the proved authorities that have signed a certificate. They are twins.
func (r *Service) issuersOf(ctx context.Context, cert *x509.Certificate) ([]ClientAuthority, error) {
	const q = `SELECT ` + authorityColumns + ` FROM client_authority WHERE subject = $1 AND proved_at <> 0 ORDER BY active DESC, id LIMIT 100`
	named, err := iam.List[ClientAuthority](store.ForAll(ctx), r.core, q, textHash(cert.RawIssuer))
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(named, func(x ClientAuthority) bool { return cert.CheckSignatureFrom(x.Certificate) == nil })
	if i < 0 {
		return nil, nil
	}
	all, err := r.authoritiesOf(ctx, named[i].Org) // unlike a single row, these say whether they are revoked
	if err != nil {
		return nil, err
	}
	var issuers []ClientAuthority
	for _, x := range all {
		if !x.Proved.IsZero() && (x.ID == named[i].ID || x.isTwinOf(named[i])) {
			issuers = append(issuers, x)
		}
	}
	return issuers, nil
}

// chooseSigner returns the first of some authorities with one key that accepts a certificate.
func (r *Service) chooseSigner(all []ClientAuthority, cert *x509.Certificate, between []*x509.Certificate) (*Signer, error) {
	_, err := ca.PrincipalOf(cert)
	namedByUs := err == nil // the certificate names its own organisation, so it gets no other name
	var invalid, unusable error
	for _, x := range all {
		watson := x.Identity == ca.IdentityWatson
		if watson && len(between) > 0 || !watson && namedByUs {
			continue
		}
		if !x.good(r.core.Clock()) {
			unusable = x.unusable()
			continue
		}
		err := ca.VerifyOutside(x.Certificate, cert, r.core.Clock(), between...)
		if err == nil {
			return &Signer{x, between}, nil
		}
		invalid = errs.Wrap(errs.Unauthenticated, err, "the certificate is not valid for client authentication")
	}
	switch {
	case invalid != nil:
		return nil, invalid
	case unusable != nil:
		return nil, unusable
	}
	return nil, auth.ErrUnknownAuthority
}

// fits reports whether a certificate of x may stand beside a claim.
func (x *ClientAuthority) fits(cl records.Claim) bool {
	switch x.Identity {
	case ca.IdentityWatson:
		owner, err := ca.OutsidePrincipal(cl.Cert, x.Org)
		return err == nil && owner == cl.Principal && len(cl.Intermediates) == 0
	case ca.IdentityNone:
		return cl.HasToken
	}
	return cl.Name != "" && cl.Name == x.Identity.NameIn(cl.Cert)
}

// Naming returns the authority whose certificate gave a claim its name, or nil.
func Naming(ctx context.Context, r *Service, cl records.Claim) (*ClientAuthority, error) {
	if cl.SignedBy == "" {
		return nil, nil
	}
	all, err := r.authoritiesOf(ctx, cl.Principal.Org)
	i := slices.IndexFunc(all, func(x ClientAuthority) bool { return x.ID == cl.SignedBy && x.Identity.IsName() })
	if i < 0 {
		return nil, err
	}
	return &all[i], nil
}

// NewDevice returns the device that x would register for an unknown name: TYPE:ID with one
// of its types, or ID if it has just one type. orgTypes are all types of the organisation.
// The error says why there is none.
func (x *ClientAuthority) NewDevice(name string, orgTypes []string) (auth.Principal, error) {
	typ, id, hasColon := strings.Cut(name, ":")
	switch {
	case hasColon && slices.Contains(x.Types, typ):
	case hasColon && slices.Contains(orgTypes, typ):
		return auth.Principal{}, notRegistered("its name begins with a type that the authority may not register")
	case len(x.Types) == 1:
		typ, id = x.Types[0], name
	default:
		return auth.Principal{}, notRegistered("the authority registers several types, so the name must be TYPE:ID")
	}
	if err := auth.CheckDeviceID("device id", id); err != nil {
		return auth.Principal{}, notRegistered(errs.Message(err))
	}
	return auth.Principal{Org: x.Org, Kind: auth.Device, ID: typ + ":" + id}, nil
}

// notRegistered is ErrNobody with a reason that only the organisation may see.
func notRegistered(reason string) error {
	return errs.Wrap(errs.Unauthenticated, refusals.ErrNobody, "the certificate's device cannot be registered: "+reason)
}

// provisionUser is Provision for an MQTT user.
func (r *Service) provisionUser(ctx context.Context, cl records.Claim, by *ClientAuthority) error {
	p := cl.Principal
	if by == nil || !by.RegisterUsers {
		return refusals.ErrNobody
	}
	if err := r.access.Unlocked(ctx, access.LockedPrincipal(p)); err != nil {
		return err
	}
	actor := iam.Actor{Principal: p, Address: iam.AddressText(cl.Address)}
	err := r.core.Change(iam.ForOrg(ctx, p.Org), actor, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: p.Org, Action: "user.provision", Target: p.ID, Authorities: true, Detail: map[string]any{"authority": by.ID}}
		if err := r.checkNoLoginClient(ctx, tx, p.Org, p.ID); err != nil {
			return e, err
		}
		if err := users.InsertCertified(ctx, r.users, tx, p, &e); err != nil {
			return e, err
		}
		return e, countRegistered(ctx, tx, by, "users")
	})
	if errs.CodeOf(err) == errs.Conflict {
		return nil // the same user came twice at once
	}
	return err
}

// checkNoLoginClient refuses to register a certificate's holder under a name with which a client of the login service signs in.
// That client would be shut out, which only the organisation may decide.
func (r *Service) checkNoLoginClient(ctx context.Context, tx *store.Tx, org auth.OrgID, names ...string) error {
	for _, name := range names {
		open, err := records.OpenToLoginService(ctx, tx, org, name)
		if err != nil {
			return err
		}
		if !open {
			continue
		}
		if err := r.users.StorePendingLogin(ctx, tx, org, name); err != nil {
			return err
		}
		isTaken, err := records.IsLoginClient(ctx, tx, org, name)
		if err != nil {
			return err
		}
		if isTaken {
			return errs.Wrap(errs.Unauthenticated, refusals.ErrNobody, "the certificate names "+safetext.Quote(name)+
				", which is a client of the login service; to give the name to the certificate, create that user or device yourself")
		}
	}
	return nil
}

// countRegistered counts one more registration by an authority, or refuses it at the limit.
func countRegistered(ctx context.Context, tx *store.Tx, by *ClientAuthority, what string) error {
	const q = `UPDATE client_authority SET made = made + 1 WHERE org = $1 AND id = $2 AND made < most AND active`
	res, err := tx.ExecContext(ctx, q, by.Org, by.ID)
	return store.Found(res, err, errs.E(errs.Denied, "the authority %s has reached its limit of registered %s", safetext.Quote(by.Name), what))
}
