package route

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// States is a query for the routes of the organisation $1, with the columns paused_by_restore and runs.
const States = `SELECT paused_by_restore, NOT paused AS runs FROM route WHERE org = $1`

// Unpause is a statement that undoes PauseRestored for the organisation $1 in the data of a backup.
const Unpause = `UPDATE route SET paused = FALSE, paused_by_restore = FALSE WHERE org = $1 AND paused_by_restore`

// PauseRestored pauses the running routes that read from another system or write to one, and returns their number. It is for
// a restored copy of a server, whose routes would take the place of the original's there.
func PauseRestored(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID) (int, error) {
	all, err := readRecords(ctx, tx, org)
	if err != nil {
		return 0, err
	}
	paused := 0
	for _, r := range all {
		isLocal := kindOf(r.Spec.From).Name == "" && kindOf(r.Spec.To).Name == ""
		if r.paused || isLocal {
			continue
		}
		const q = `UPDATE route SET paused = TRUE, paused_by_restore = TRUE, version = $3 WHERE org = $1 AND id = $2`
		if err := store.Exec(ctx, tx, q, org, r.key.ID, newID()); err != nil {
			return 0, errs.While("pause route", err)
		}
		if err := a.Record(ctx, tx, org, "route.pause", r.name, map[string]any{"reason": "restore"}); err != nil {
			return 0, err
		}
		paused++
	}
	return paused, nil
}

// ResumeRestored resumes the routes that PauseRestored has paused and nobody has paused or resumed since, and returns their number.
func ResumeRestored(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID) (int, error) {
	const q = `UPDATE route SET paused = FALSE, paused_by_restore = FALSE, version = $2 WHERE org = $1 AND paused_by_restore RETURNING name`
	names, err := store.Column[string](ctx, tx, q, org, newID())
	if err != nil {
		return 0, errs.While("resume routes", err)
	}
	for _, name := range names {
		if err := a.Record(ctx, tx, org, "route.resume", name, nil); err != nil {
			return 0, err
		}
	}
	return len(names), nil
}
