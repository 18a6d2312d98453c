package records

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// ErrRestoring refuses the use of an organisation that has only some of its rows.
var ErrRestoring = errs.E(errs.Conflict,
	"the organisation is being restored from a backup; if that was interrupted, an administrator must run keepmq restore again")

// RestoringOrgs selects the ids of the organisations between BeginRestore and EndRestore. Jobs must leave them alone.
const RestoringOrgs = `SELECT id FROM org WHERE restoring <> ''`

// BeginRestore disables an organisation, if it exists, until EndRestore. It may be repeated.
func BeginRestore(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	const q = `UPDATE org SET restoring = CASE WHEN disabled THEN 'disabled' ELSE 'enabled' END, disabled = TRUE
		WHERE id = $1 AND restoring = ''`
	return store.Exec(ctx, tx, q, org)
}

// EndRestore returns an organisation to the state that it had before BeginRestore.
func EndRestore(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	const q = `UPDATE org SET disabled = (restoring = 'disabled'), restoring = '' WHERE id = $1 AND restoring <> ''`
	return store.Exec(ctx, tx, q, org)
}

// OrgRestoring reports whether an organisation is among RestoringOrgs.
func OrgRestoring(ctx context.Context, tx *store.Tx, org auth.OrgID) (bool, error) {
	return store.Value[bool](ctx, tx, `SELECT EXISTS (`+RestoringOrgs+` AND id = $1)`, org)
}
