package forwarding

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// States is a query for the actions and connectors of the organisation $1, with the columns paused_by_restore and runs.
const States = `SELECT paused_by_restore, enabled AS runs FROM outlet WHERE org = $1`

// Unpause is a statement that undoes PauseRestored for the organisation $1.
const Unpause = `UPDATE outlet SET paused_by_restore = FALSE WHERE org = $1 AND paused_by_restore`

// PauseRestored pauses the enabled actions and connectors of a restored copy of a server, and returns their number. Unlike
// disabled ones, they keep their backlogs. Updating one resumes it. The caller writes the audit record.
func PauseRestored(ctx context.Context, tx *store.Tx, org auth.OrgID) (int, error) {
	n, err := store.Affected(ctx, tx, `UPDATE outlet SET paused_by_restore = TRUE WHERE org = $1 AND enabled`, org)
	return int(n), errs.While("pause actions and connectors", err)
}

// ResumeRestored ends the pause, and returns for how many. The caller writes the audit record.
func ResumeRestored(ctx context.Context, tx *store.Tx, org auth.OrgID) (int, error) {
	n, err := store.Affected(ctx, tx, Unpause, org)
	return int(n), errs.While("resume actions and connectors", err)
}
