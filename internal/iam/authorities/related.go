package authorities

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Related authorities
//
// A CA certificate that is renewed with the same subject and key verifies the same client certificates as the old one. Authorities
// with such certificates are twins. A revocation list belongs to the CA, so twins have one: a change stores it with each of them,
// and readAuthorities merges those that were stored apart. The other settings stay separate, so that the old
// certificate can be switched off after the new one was added. A change warns if a twin still admits the clients.
//
// An intermediate CA may be an authority beside the CA that signed it. It admits nobody while it is on that CA's uploaded list,
// or while that CA is revoked in turn. Lists count only within their organisation.

// readAuthorities returns the authorities of an organisation, with what follows from their relations.
func readAuthorities(ctx context.Context, tx *store.Tx, org auth.OrgID) ([]ClientAuthority, error) {
	const q = `SELECT ` + authorityColumns + ` FROM client_authority WHERE org = $1 ORDER BY id`
	all, err := store.List(ctx, tx, (*ClientAuthority).ScanRow, q, org)
	if err != nil {
		return nil, errs.While("read authorities", err)
	}
	for i := range all {
		all[i].mergeLists(all)
	}
	markRevoked(all)
	return all, nil
}

// readRelated returns one authority as readAuthorities does.
func readRelated(ctx context.Context, tx *store.Tx, org auth.OrgID, id string) (ClientAuthority, error) {
	all, err := readAuthorities(ctx, tx, org)
	if err != nil {
		return ClientAuthority{}, err
	}
	i := slices.IndexFunc(all, func(x ClientAuthority) bool { return x.ID == id })
	if i < 0 {
		return ClientAuthority{}, noAuthority(id)
	}
	return all[i], nil
}

// isTwinOf reports whether another authority has the subject and the key of x.
func (x *ClientAuthority) isTwinOf(other ClientAuthority) bool {
	a, b := x.Certificate, other.Certificate
	return x.ID != other.ID && bytes.Equal(a.RawSubject, b.RawSubject) && bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// label names x in a message.
func (x *ClientAuthority) label() string {
	return safetext.Quote(safetext.Ellipsis(cmp.Or(x.Name, x.Certificate.Subject.String()), 60))
}

// mergeLists adds to the uploaded list of x what its twins among all have on theirs.
func (x *ClientAuthority) mergeLists(all []ClientAuthority) {
	for _, other := range all {
		if !x.isTwinOf(other) {
			continue
		}
		x.addRevoked(other.revoked)
		if other.listVersion.Compare(x.listVersion) > 0 {
			x.listVersion = other.listVersion
		}
	}
}

// hasSigned reports whether x has signed the certificate of another CA.
func (x *ClientAuthority) hasSigned(other ClientAuthority) bool {
	if x.ID == other.ID || x.isTwinOf(other) || !bytes.Equal(other.Certificate.RawIssuer, x.Certificate.RawSubject) {
		return false
	}
	return other.Certificate.CheckSignatureFrom(x.Certificate) == nil
}

// isReplaced reports whether x has a twin among all that its issuer has not revoked.
func (x *ClientAuthority) isReplaced(all []ClientAuthority) bool {
	return slices.ContainsFunc(all, func(other ClientAuthority) bool {
		return x.isTwinOf(other) && !other.Proved.IsZero() && !other.RevokedByIssuer
	})
}

// markRevoked sets RevokedByIssuer, first from the lists, and then down the chains.
func markRevoked(all []ClientAuthority) {
	for i := range all {
		serial := certificates.SerialOf(all[i].Certificate)
		all[i].RevokedByIssuer = slices.ContainsFunc(all, func(issuer ClientAuthority) bool { return issuer.revokes(serial) && issuer.hasSigned(all[i]) })
	}
	for changed := true; changed; {
		changed = false
		for i := range all {
			isRevokedIssuer := func(issuer ClientAuthority) bool {
				return issuer.RevokedByIssuer && !issuer.isReplaced(all) && issuer.hasSigned(all[i])
			}
			if !all[i].RevokedByIssuer && slices.ContainsFunc(all, isRevokedIssuer) {
				all[i].RevokedByIssuer, changed = true, true
			}
		}
	}
}

// warnOfIntermediates names the authorities that x has signed, and that go on admitting clients without it.
func (r *Service) warnOfIntermediates(ctx context.Context, tx *store.Tx, x *ClientAuthority) error {
	all, err := readAuthorities(ctx, tx, x.Org)
	if err != nil {
		return err
	}
	for _, other := range all {
		if other.good(r.core.Clock()) && x.hasSigned(other) {
			iam.Warn(ctx, tx, "its intermediate CA %s (%s) is an authority of its own, and admits its clients", other.label(), other.ID)
		}
	}
	return nil
}

// shareList stores the uploaded list of x, and its version, with x and its twins.
func shareList(ctx context.Context, tx *store.Tx, x *ClientAuthority) error {
	const q = `UPDATE client_authority SET revoked = $4, list_version = $5
		WHERE org = $1 AND subject = $2 AND key_hash = $3 AND (revoked <> $4 OR list_version <> $5)`
	subject, key := textHash(x.Certificate.RawSubject), textHash(x.Certificate.RawSubjectPublicKeyInfo)
	return errs.While("share revocation list", store.Exec(ctx, tx, q, x.Org, subject, key, x.revoked, x.listVersion.String()))
}

// warnOfTwins names the twins of x that admit its clients.
func (r *Service) warnOfTwins(ctx context.Context, tx *store.Tx, x *ClientAuthority) error {
	all, err := readAuthorities(ctx, tx, x.Org)
	if err != nil {
		return err
	}
	for _, other := range all {
		if x.isTwinOf(other) && other.good(r.core.Clock()) {
			iam.Warn(ctx, tx, "authority %s (%s) has the same subject and key, and admits the same clients with its own settings; "+
				"change or delete it too", other.label(), other.ID)
		}
	}
	return nil
}
