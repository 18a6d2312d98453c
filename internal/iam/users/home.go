package users

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// SetUserRole gives a user of a home another role. Its connections go on with
// the rights of that.
func (r *Service) SetUserRole(ctx context.Context, a iam.Actor, org auth.OrgID, name, role string) error {
	ctx, _, err := r.access.Permit(ctx, a, org, rbac.UserWrite, rbac.WholeOrg)
	if err != nil {
		return err
	}
	if err := profile.CheckRole(role); err != nil {
		return err
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		u, err := records.ReadUser(ctx, tx, org, name)
		if err != nil {
			return iam.Effect{}, err
		}
		if u.Role == "" {
			return iam.Effect{}, errs.E(errs.Invalid, "user %q has topic rules, and no role in Hemtjänst; create another user with a role", name)
		}
		_, err = tx.ExecContext(ctx, `UPDATE mqtt_user SET role = $3 WHERE org = $1 AND name = $2`, org, name, role)
		return iam.Effect{Org: org, Action: "user.role", Target: name, Affected: []auth.Principal{u.Principal()},
			Detail: map[string]any{"before": u.Role, "role": role}}, errs.While("update role", err)
	})
}

// HomeRoots returns where a user of a home may have devices. One that is deleted has only its name.
// It checks no permission.
func (r *Service) HomeRoots(ctx context.Context, user auth.Principal) (profile.HomeRoots, error) {
	u, err := store.Read(iam.ForOrg(ctx, user.Org), r.core, func(tx *store.Tx) (records.User, error) {
		return records.ReadUser(ctx, tx, user.Org, user.ID)
	})
	if err != nil && errs.CodeOf(err) != errs.NotFound {
		return nil, iam.Outage.Wrap(err)
	}
	rules, err := records.ParseRules(u.Rules)
	if err != nil {
		return nil, err
	}
	return profile.RootsOf(user.ID, rules), nil
}
