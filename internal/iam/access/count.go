package access

import (
	"context"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// CountOf counts the rows of a table that belong to org, for who may do p.
func (r *Guard) CountOf(ctx context.Context, a iam.Actor, org auth.OrgID, table string, p rbac.Permission) (int64, error) {
	return r.CountChosen(ctx, a, org, table, iam.Statement{Args: []any{org}, Where: []string{"org = $1"}}, p)
}

// CountChosen counts the rows of table that q selects.
func (r *Guard) CountChosen(ctx context.Context, a iam.Actor, org auth.OrgID, table string, q iam.Statement, p rbac.Permission) (n int64, err error) {
	ctx, _, err = r.Permit(ctx, a, org, p, rbac.Shared)
	if err != nil {
		return 0, err
	}
	err = r.core.View(ctx, func(tx *store.Tx) error {
		return errs.While("count", tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM `+table+` WHERE `+strings.Join(q.Where, " AND "), q.Args...).Scan(&n))
	})
	return n, err
}
