package access

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/profile"
	"github.com/keepmq/keepmq/internal/registry/core"
	"github.com/keepmq/keepmq/internal/store"
)

// supported returns what a person who is no member holds in org by its leave.
func (r *Guard) supported(ctx context.Context, tx *store.Tx, org auth.OrgID, person string) (Membership, error) {
	const q = `SELECT s.expires_at, s.messages FROM support_access s JOIN person p ON p.id = s.person
		WHERE s.org = $1 AND s.person = $2 AND s.granted_at > 0 AND s.ended_at = 0 AND s.expires_at > $3 AND p.admin AND NOT p.disabled
		ORDER BY s.messages DESC, s.expires_at DESC LIMIT 1`
	var expires int64
	var messages bool
	switch err := tx.QueryRowContext(ctx, q, org, person, core.Micros(r.core.Now())).Scan(&expires, &messages); {
	case errors.Is(err, sql.ErrNoRows):
		return Membership{}, nil
	case err != nil:
		return Membership{}, fmt.Errorf("look for support: %w", err)
	}
	name := permission.Support
	if messages {
		name = permission.SupportData
	}
	role, _ := permission.Builtin(name)
	m := Membership{Holds: true, Parts: []profile.Part{{Rights: permission.Rights{Set: role.Set}}}, Until: core.FromMicros(expires)}
	err := tx.QueryRowContext(ctx, `SELECT second_factor FROM org WHERE id = $1`, org).Scan(&m.Factor)
	return m, errs.While("read organisation", err)
}
