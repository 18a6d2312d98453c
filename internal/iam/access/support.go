package access

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/profile"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// supported returns what a person who is no member holds in org by its leave.
func (r *Guard) supported(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) (Membership, error) {
	const q = `SELECT s.expires_at, s.messages FROM support_access s JOIN person p ON p.id = s.person
		WHERE s.org = $1 AND s.person = $2 AND s.granted_at > 0 AND s.ended_at = 0 AND s.expires_at > $3 AND p.admin AND NOT p.disabled
		ORDER BY s.messages DESC, s.expires_at DESC LIMIT 1`
	var expires int64
	var messages bool
	switch err := tx.QueryRowContext(ctx, q, org, person, r.core.Now().UnixMicro()).Scan(&expires, &messages); {
	case errors.Is(err, sql.ErrNoRows):
		return Membership{}, nil
	case err != nil:
		return Membership{}, fmt.Errorf("look for support: %w", err)
	}
	name := rbac.Support
	if messages {
		name = rbac.SupportData
	}
	role, _ := rbac.Builtin(name)
	m := Membership{Holds: true, Parts: []profile.Part{{Rights: rbac.Rights{Set: role.Set}}}, Until: store.FromMicros(expires)}
	err := tx.QueryRowContext(ctx, `SELECT second_factor FROM org WHERE id = $1`, org).Scan(&m.Factor)
	return m, errs.While("read organisation", err)
}
