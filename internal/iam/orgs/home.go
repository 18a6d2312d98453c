package orgs

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A HomeChange is a change of what a home chooses; nil leaves it as it is. Its
// prefix is part of every topic and never changes.
type HomeChange struct{ Anonymous, V0 *bool }

// SetHome changes what a home chooses. Whoever is connected goes on as the new
// choice has it, or is disconnected.
func (r *Service) SetHome(ctx context.Context, a iam.Actor, id auth.OrgID, c HomeChange) (records.Org, error) {
	ctx, _, err := r.access.Permit(ctx, a, id, rbac.OrgWrite, rbac.WholeOrg)
	if err != nil {
		return records.Org{}, err
	}
	var changed records.Org
	err = r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		old, err := records.ReadOrg(ctx, tx, id)
		if err != nil {
			return iam.Effect{}, err
		}
		if !old.Hemtjanst {
			return iam.Effect{}, errs.E(errs.Invalid, "these are options of Hemtjänst; turn that on first: keepmq org set --hemtjanst")
		}
		changed = old
		if c.Anonymous != nil {
			changed.Home.Anonymous = *c.Anonymous
		}
		if c.V0 != nil {
			changed.Home.V0 = *c.V0
		}
		if err := changed.CheckHome(); err != nil {
			return iam.Effect{}, err
		}
		_, err = tx.ExecContext(ctx, `UPDATE org SET home_anonymous = $2, home_v0 = $3 WHERE id = $1`,
			id, changed.Home.Anonymous, changed.Home.V0)
		return iam.Effect{Org: id, Action: "org.home", Target: string(id), Affected: []auth.Principal{{Org: id}},
			Detail: map[string]any{"anonymous": changed.Home.Anonymous, "v0": changed.Home.V0,
				"before": map[string]any{"anonymous": old.Home.Anonymous, "v0": old.Home.V0}}}, errs.While("update home", err)
	})
	if err != nil {
		return records.Org{}, err
	}
	return changed, nil
}

// Homes returns the organisations with Hemtjänst.
func (r *Service) Homes(ctx context.Context) ([]auth.OrgID, error) {
	return store.Column[auth.OrgID](store.ForAll(ctx), r.core, `SELECT id FROM org WHERE hemtjanst ORDER BY id`)
}
