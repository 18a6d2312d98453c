package core

import (
	"context"
	"time"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/store"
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
	return Fault(r.DB.View(ctx, fn))
}

// Fault gives an error of the store or of another part its code. What fails
// cannot be answered, and so is refused.
func Fault(err error) error {
	if err == nil || errs.CodeOf(err) != errs.Internal {
		return err
	}
	return errs.Wrap(errs.Unavailable, err, "the registry cannot answer now; try again")
}
