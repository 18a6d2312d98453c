package records

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ConfirmedEmail returns the address at which org may write to p, or "". It is the one that p has confirmed, or else
// the one that the organisation's sign-in provider has verified. A provider's word counts only in its own organisation.
func ConfirmedEmail(ctx context.Context, tx *store.Tx, org auth.OrgID, p Person) (string, error) {
	if p.Confirmed {
		return p.Email, nil
	}
	const q = `SELECT address FROM member WHERE org = $1 AND person = $2 AND provider <> ''`
	found, err := store.Column[string](ctx, tx, q, org, p.ID)
	if err != nil || len(found) == 0 {
		return "", errs.While("read a member's address", err)
	}
	return sealed.MemberAddress.Open(ctx, tx, found[0], org, p.ID)
}

// MemberWithConfirmedEmail returns the id of the member whose ConfirmedEmail is an address, or "".
func MemberWithConfirmedEmail(ctx context.Context, tx *store.Tx, org auth.OrgID, email string) (string, error) {
	email = strings.ToLower(email)
	const q = `SELECT m.person FROM member m JOIN person p ON p.id = m.person WHERE m.org = $1 AND (
			p.confirmed AND p.email IN ($2, $3) OR NOT p.confirmed AND m.provider <> '' AND m.address <> '' AND m.invited_hash = $4
		) ORDER BY p.confirmed DESC, m.created_at DESC LIMIT 1`
	found, err := store.Column[string](ctx, tx, q, org, sealed.PersonEmail.Hash(tx, email), email, InvitedHash(tx, email))
	if err != nil || len(found) == 0 {
		return "", errs.While("look for a member's address", err)
	}
	return found[0], nil
}

// FindMember returns the id of the member on the side who has an address. The address must be one that the
// member has confirmed, was invited at, or that their provider has verified. Anybody can claim any other
// address, so a mere sign-in address counts only if the organisation knows of no such address.
func (s Side) FindMember(ctx context.Context, tx *store.Tx, email string) (string, error) {
	email = strings.ToLower(strings.TrimSpace(email))
	q := iam.Statement{Args: []any{s.org, InvitedHash(tx, email), sealed.PersonEmail.Hash(tx, email), email}}
	query := `SELECT m.person FROM member m JOIN person p ON p.id = m.person WHERE m.org = $1 AND (
			m.invited_hash = $2 AND (m.provider = '' OR m.address <> '')
			OR p.email IN ($3, $4) AND (p.confirmed OR m.provider = '' AND m.address = '')
		) AND ` + s.Members(&q) + ` ORDER BY m.person LIMIT 10`
	found, err := store.Column[string](ctx, tx, query, q.Args...)
	switch {
	case err != nil:
		return "", errs.While("look for a member's address", err)
	case len(found) == 0:
		return "", noMember(email)
	case len(found) > 1:
		return "", errs.E(errs.Conflict, "several members have the address %q; name one by id: %s", iam.Clip(email), strings.Join(found, ", "))
	}
	return found[0], nil
}
