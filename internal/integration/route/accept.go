package route

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Accept resumes a route that waits because a table, a column or its position has disappeared. With resend, a route
// that has lost its position also sends its latest messages again, unless the table is known to have them.
func (s *Service) Accept(ctx context.Context, a iam.Actor, org auth.OrgID, name string, resend bool) error {
	c, err := s.permit(ctx, a, org, rbac.BridgeWrite)
	if err != nil {
		return err
	}
	e, err := s.find(ctx, c, name)
	if err != nil {
		return err
	}
	if e.route.Paused {
		return errs.E(errs.Conflict, "route %s is paused; run keepmq route enable %s, and see what it reports then", name, name)
	}
	status, err := s.cfg.Runner.Status(ctx, e.key)
	if err != nil {
		return err
	}
	if len(status.Changed) == 0 {
		return errs.E(errs.Conflict, "route %s waits for no decision; keepmq route show %s says what it is doing", name, name)
	}
	if status.Essential {
		return errs.E(errs.Conflict, "route %s cannot go on like this: %s", name, status.Error)
	}
	ctx = store.ForOrg(ctx, string(org))
	err = s.cfg.DB.Update(ctx, func(tx *store.Tx) error {
		return a.Record(ctx, tx, org, "route.accept", name, map[string]any{"changed": status.Changed, "resend": resend})
	})
	if err != nil {
		return outage.Wrap(err)
	}
	return s.cfg.Runner.Accept(ctx, e.key, delivery.Acceptance{Parts: status.Changed, Resend: resend})
}
