package iam

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Now returns the time as precisely as it is stored.
func (r *Core) Now() time.Time { return r.Clock().UTC().Truncate(time.Microsecond) }

// ForOrg returns a context whose transactions reach one organisation only, as far
// as the store can tell. A stranger may name none: then they find nobody.
func ForOrg(ctx context.Context, org auth.OrgID) context.Context {
	if org == "" {
		org = "-" // no organisation has this id
	}
	return store.ForOrg(ctx, string(org))
}

// View runs fn on one state of the store.
func (r *Core) View(ctx context.Context, fn func(*store.Tx) error) error {
	return Outage.Wrap(r.DB.View(ctx, fn))
}

// Outage is what callers see when the store or the authority fails.
const Outage errs.Outage = "the registry cannot answer now; try again"
