package authorities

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

// Belongings returns how the removal of a member finds and deactivates the authorities that they have added.
// Whoever has the key of one can sign a certificate for any client.
func Belongings() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.IssuerRead), Write: rbac.Of(rbac.IssuerWrite), ListSeen: listChosen, Renew: deactivateChosen}
}

func listChosen(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) ([]access.Belonging, error) {
	ids, err := store.Column[string](ctx, tx, `SELECT id FROM client_authority WHERE org = $1 ORDER BY id`, org)
	if err != nil {
		return nil, errs.While("list authorities", err)
	}
	chosen, err := owners.Admitters(ctx, tx, org, "authority", ids)
	if err != nil {
		return nil, err
	}
	for i, b := range chosen {
		chosen[i].Name, err = store.Value[string](ctx, tx, `SELECT name FROM client_authority WHERE org = $1 AND id = $2`, org, b.ID)
		if err != nil {
			return nil, errs.While("read authority", err)
		}
	}
	return chosen, nil
}

func deactivateChosen(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	e.Action, e.Target, e.Detail = "authority.update", b.ID, map[string]any{"name": b.Name, "active": false}
	e.Authorities, e.Renew = true, []auth.Principal{{Org: e.Org}}
	err := store.Exec(ctx, tx, `UPDATE client_authority SET active = FALSE WHERE org = $1 AND id = $2`, e.Org, b.ID)
	return secret.String{}, errs.While("deactivate authority", err)
}
