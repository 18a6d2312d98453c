package members

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// An Ownership says how safely an organisation is owned. An owner is a member who may do everything with all
// devices, is not suspended, and has no end date.
type Ownership int

// The ownerships, from worst to best.
const (
	NoOwner Ownership = iota
	// LockedOwner means that all owners are shut out by locks, which may never be lifted.
	LockedOwner
	// ProvidedOwner means that all owners come from a sign-in provider, which can end their memberships.
	// Before format 19, such a membership could be made endless.
	ProvidedOwner
	LastingOwner
)

// OwnershipOf returns how safely org is owned.
func OwnershipOf(ctx context.Context, guard *access.Guard, tx *store.Tx, org auth.OrgID) (Ownership, error) {
	return ownershipWithout(ctx, guard, tx, org, "")
}

// IsNeededOwner reports whether org would be less safely owned without a person, so that KeepOwner would refuse to suspend them.
func IsNeededOwner(ctx context.Context, guard *access.Guard, tx *store.Tx, org auth.OrgID, person string) (bool, error) {
	with, err := OwnershipOf(ctx, guard, tx, org)
	if err != nil {
		return false, err
	}
	without, err := ownershipWithout(ctx, guard, tx, org, person)
	return without < with, err
}

func ownershipWithout(ctx context.Context, guard *access.Guard, tx *store.Tx, org auth.OrgID, person string) (Ownership, error) {
	type owner struct {
		person     string
		isProvided bool
	}
	const q = `SELECT m.person, m.provider <> '' FROM member m JOIN person p ON p.id = m.person
		WHERE m.org = $1 AND m.role IN ('owner', 'PD_ADMIN_USER') AND NOT m.limited AND NOT m.disabled AND m.expires_at = 0 AND NOT p.disabled
			AND m.person <> $2`
	owners, err := store.Collect(ctx, tx, func(o *owner) []any { return []any{&o.person, &o.isProvided} }, q, org, person)
	if err != nil {
		return NoOwner, fmt.Errorf("list owners: %w", err)
	}
	best := NoOwner
	for _, o := range owners {
		isLocked, err := guard.IsLocked(ctx, auth.Principal{Org: org, Kind: auth.Person, ID: o.person})
		switch {
		case err != nil:
			return NoOwner, err
		case isLocked:
			best = max(best, LockedOwner)
		case o.isProvided:
			best = max(best, ProvidedOwner)
		default:
			return LastingOwner, nil
		}
	}
	return best, nil
}

// KeepOwner runs a change of memberships, and fails if the change has removed the organisation's last owner. An
// organisation that already has no owner can still change, so that its leavers can be removed.
func KeepOwner(ctx context.Context, guard *access.Guard, tx *store.Tx, org auth.OrgID, change func() error) error {
	before, err := OwnershipOf(ctx, guard, tx, org)
	if err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	after, err := OwnershipOf(ctx, guard, tx, org)
	if err != nil || after >= before {
		return err
	}
	return errs.E(errs.Conflict, "organisation %q would have no owner; make another member an owner first, "+
		"who has no end date, lock or limit to groups, and does not come from single sign-on; "+
		"if no owner is left to do that, see: keepmq org set-owner", string(org))
}
