package loginservice

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Belongings returns how the removal of a member finds and disables a login service whose address they chose.
// It gets the passwords of clients, and decides who may log in.
func (r *Service) Belongings() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.IssuerRead), Write: rbac.Of(rbac.IssuerWrite), ListSeen: listChosen, Renew: r.disableChosen}
}

func listChosen(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) ([]access.Belonging, error) {
	names, err := store.Column[string](ctx, tx, `SELECT name FROM login_service WHERE org = $1`, org)
	if err != nil {
		return nil, errs.While("list login services", err)
	}
	return owners.Admitters(ctx, tx, org, "login-service", names)
}

func (r *Service) disableChosen(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	*e = effectOn(e.Org, b.ID, "login-service.update")
	e.Detail = map[string]any{"disabled": true, access.Readdressed: false}
	const q = `UPDATE login_service SET version = version + 1, disabled = TRUE, changed_at = $3 WHERE org = $1 AND name = $2`
	return secret.String{}, errs.While("disable login service", store.Exec(ctx, tx, q, e.Org, b.ID, r.core.Now().UnixMicro()))
}
