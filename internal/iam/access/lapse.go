package access

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// lapseOf returns the reason why an API key with the rights in held can do nothing, or "" if it can do something.
func (r *Guard) lapseOf(ctx context.Context, tx *store.Tx, key records.Application, held Membership) (records.Lapse, error) {
	if RightsIn(held.Parts).Set() != 0 {
		return "", nil
	}
	owner, err := records.ReadStanding(ctx, tx, key.Org, key.Maker, r.core.Now())
	if err != nil || owner.Lapse != "" {
		return owner.Lapse, err
	}
	return records.OwnerLacksRight, nil
}

// NoRights returns the reason for refusing an account without rights. Tell it only to somebody who has proved who they are.
func (a *Account) NoRights() error {
	if a.lapse == "" {
		return refusals.ErrNoRights
	}
	return errs.Wrap(errs.Unauthenticated, refusals.ErrNoRights, stoppedKey(a.lapse))
}

func stoppedKey(lapse records.Lapse) string {
	return "the API key has no rights, because " + lapse.OfKey()
}

// KeyLapse returns the reason why an API key does not work because of its owner, as a sign-in with the key would
// find it. It also returns the account. Do not call it in a transaction.
func (r *Guard) KeyLapse(ctx context.Context, key auth.Principal) (records.Lapse, *Account, error) {
	a, err := r.Account(ctx, key, func(*Account) bool { return true })
	if err != nil {
		return "", nil, err
	}
	if a.lapse != "" {
		return a.lapse, a, nil
	}
	for _, maker := range a.makers {
		maker.Org = key.Org
		locked, err := r.IsLocked(ctx, maker)
		if err != nil {
			return "", nil, err
		}
		if locked {
			return records.OwnerLocked, a, nil
		}
	}
	return "", a, nil
}

// IsLocked reports whether a lock shuts out p, from whichever address p connects.
func (r *Guard) IsLocked(ctx context.Context, p auth.Principal) (bool, error) {
	err := r.Unlocked(ctx, LockedPrincipal(p))
	if err != nil && errs.CodeOf(err) == errs.Denied {
		return true, nil
	}
	return false, err
}
