package users

import (
	"context"
	"encoding/json"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// NameOpenUsers calls tell, once, for each organisation in which an upgrade has left users with the rule "allow #" beside
// the organisation's rules. Nobody may have chosen that rule, but their clients may need it. It checks no permission.
func (r *Service) NameOpenUsers(ctx context.Context, tell func(tx *store.Tx, org auth.OrgID, names []string) error) error {
	everything, err := json.Marshal(records.Everything())
	if err != nil {
		return errs.While("encode rules", err)
	}
	orgs, err := store.Column[auth.OrgID](store.ForAll(ctx), r.core, `SELECT id FROM org WHERE open_users_untold`)
	if err != nil {
		return errs.While("look for users with all topics", err)
	}
	for _, org := range orgs {
		err := r.core.DB.Update(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
			const q = `SELECT name FROM mqtt_user WHERE org = $1 AND rules = $2 AND NOT default_rules ORDER BY name`
			names, err := store.Column[string](ctx, tx, q, org, string(everything))
			if err != nil {
				return err
			}
			if len(names) > 0 {
				if err := tell(tx, org, names); err != nil {
					return err
				}
			}
			return store.Exec(ctx, tx, `UPDATE org SET open_users_untold = FALSE WHERE id = $1`, org)
		})
		if err != nil {
			return errs.While("name the users with all topics", err)
		}
	}
	return nil
}
