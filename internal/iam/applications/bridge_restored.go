package applications

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// BridgeStates is a query for the bridges of the organisation $1, with the columns paused_by_restore and runs.
const BridgeStates = `SELECT paused_by_restore, NOT disabled AS runs FROM bridge WHERE org = $1`

// UnpauseBridges is a statement that undoes PauseRestoredBridges for the organisation $1.
const UnpauseBridges = `UPDATE bridge SET disabled = FALSE, paused_by_restore = FALSE WHERE org = $1 AND paused_by_restore`

// PauseRestoredBridges disables the enabled bridges, and returns their number. It is for a restored copy of a server, whose
// bridges would take over the original's sessions at the other brokers.
func PauseRestoredBridges(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID) (int, error) {
	const q = `UPDATE bridge SET disabled = TRUE, paused_by_restore = TRUE WHERE org = $1 AND NOT disabled RETURNING name`
	return switchBridges(ctx, tx, a, org, q, true)
}

// ResumeRestoredBridges enables the bridges that PauseRestoredBridges has disabled and nobody has disabled or enabled since, and
// returns their number. The caller announces the change of the organisation's clients.
func ResumeRestoredBridges(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID) (int, error) {
	return switchBridges(ctx, tx, a, org, UnpauseBridges+` RETURNING name`, false)
}

func switchBridges(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID, update string, disabled bool) (int, error) {
	names, err := store.Column[string](ctx, tx, update, org)
	if err != nil {
		return 0, errs.While("update bridges", err)
	}
	for _, name := range names {
		if err := a.Record(ctx, tx, org, iam.EnableAction("bridge", disabled), name, map[string]any{"reason": "restore"}); err != nil {
			return 0, err
		}
	}
	return len(names), nil
}
