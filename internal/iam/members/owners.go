package members

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Ownership says how safely an organisation is owned. An owner may do everything with all devices, is
// not suspended, and has no end.
type Ownership int

// The ownerships, from worst to best.
const (
	NoOwner Ownership = iota
	// ProvidedOwner means that all owners come from a sign-in provider, which can end their memberships.
	// Before format 19, such a membership could be made endless.
	ProvidedOwner
	LastingOwner
)

// OwnershipOf returns how safely org is owned.
func OwnershipOf(ctx context.Context, tx *store.Tx, org auth.OrgID) (Ownership, error) {
	const q = `SELECT COUNT(*), COUNT(CASE WHEN m.provider = '' THEN 1 END) FROM member m JOIN person p ON p.id = m.person
		WHERE m.org = $1 AND m.role IN ('owner', 'PD_ADMIN_USER') AND NOT m.limited AND NOT m.disabled AND m.expires_at = 0 AND NOT p.disabled`
	var all, lasting int
	if err := tx.QueryRowContext(ctx, q, org).Scan(&all, &lasting); err != nil {
		return NoOwner, fmt.Errorf("count owners: %w", err)
	}
	switch {
	case lasting > 0:
		return LastingOwner, nil
	case all > 0:
		return ProvidedOwner, nil
	}
	return NoOwner, nil
}

// KeepOwner runs a change of memberships, and fails if that has taken the organisation's last owner. An
// organisation that has none already can still change, so that its leavers can be removed.
func KeepOwner(ctx context.Context, tx *store.Tx, org auth.OrgID, change func() error) error {
	before, err := OwnershipOf(ctx, tx, org)
	if err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	after, err := OwnershipOf(ctx, tx, org)
	if err != nil || after >= before {
		return err
	}
	return errs.E(errs.Conflict, "organisation %q would have no owner; make another member an owner first, "+
		"who has no end date or limit to groups, and does not come from single sign-on", string(org))
}
