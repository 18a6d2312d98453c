package access

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// MayForClient is May for a client's connection. A gateway's connection serves all its devices, so the actor must reach those too.
func (r *Guard) MayForClient(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission, who auth.Principal) error {
	scope := About(who)
	if scope == rbac.WholeOrg {
		return r.May(ctx, a, org, p, scope)
	}
	ctx, h, err := r.Permit(ctx, a, org, p, scope)
	if err != nil || !h.Limited {
		return err
	}
	name := records.SplitName(who.ID)
	q := iam.Statement{Args: []any{org, name.Type, name.ID}}
	query := `SELECT EXISTS (SELECT 1` + records.FromDevice + `AND ` + records.CarriesOutside(&q, org, h.Groups) + `)`
	shared, err := store.Value[bool](ctx, r.core, query, q.Args...)
	if err != nil || !shared {
		return errs.While("look at the devices of a gateway", err)
	}
	return records.SharedGateway(name)
}
