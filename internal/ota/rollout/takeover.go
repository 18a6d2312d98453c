package rollout

import (
	"cmp"
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// hasDevices is the SQL condition that the rollout r has a device that is not superseded.
const hasDevices = ` EXISTS (SELECT 1 FROM rollout_device WHERE org = r.org AND rollout = r.id AND NOT superseded AND state <> 'superseded') `

// checkNotBusy refuses to take over devices that are in the middle of an earlier rollout of r's artifact.
// A device that was reset does not delay the next release.
func checkNotBusy(ctx context.Context, tx *store.Tx, r Rollout, others []Rollout, some list) error {
	for _, other := range others {
		if !other.delivers() || other.wasDone || other.Created.After(r.Created) {
			continue
		}
		q := iam.Statement{Args: []any{r.org, other.ID}}
		query := `SELECT device FROM rollout_device t WHERE org = $1 AND rollout = $2 AND state IN ('updating', 'watching') AND ` +
			some.condition(&q) + ` LIMIT 1`
		busy, err := store.Column[string](ctx, tx, query, q.Args...)
		if err != nil {
			return err
		}
		if len(busy) > 0 {
			return errs.E(errs.Conflict, "device %s is in the middle of rollout %s; wait, or end that with keepmq rollout cancel %[2]s", busy[0], other.ID)
		}
	}
	return nil
}

// takeOver settles the stacks of all devices that r has chosen, unless it is the first rollout of its artifact.
func (s *Service) takeOver(ctx context.Context, tx *store.Tx, r *Rollout) error {
	others, err := store.Column[string](ctx, tx, `SELECT id FROM rollout WHERE org = $1 AND name = $2 AND id <> $3 LIMIT 1`, r.org, r.name, r.ID)
	if err != nil || len(others) == 0 {
		return err
	}
	return s.issueOrder(ctx, tx, r, orderSettle)
}

// isEmptied reports whether later rollouts have taken all devices of r, whose counts are filled in. With Plan.Keep, more may come.
func isEmptied(ctx context.Context, tx *store.Tx, r Rollout) (bool, error) {
	if !r.Open() || r.goesBack() || r.Plan.Keep || r.Total == 0 || !r.backlog.isEmpty() {
		return false, nil
	}
	return store.Value[bool](ctx, tx, `SELECT NOT`+hasDevices+`FROM rollout r WHERE org = $1 AND id = $2`, r.org, r.ID)
}

const suspendedReason = "later rollouts have taken its devices over; it goes on if they are cancelled or taken back"

// suspend ends an emptied rollout. It still stands, and goes on if it gets a device back.
func (s *Service) suspend(ctx context.Context, tx *store.Tx, a iam.Actor, r Rollout) error {
	end, reason := Cancelled, cmp.Or(r.Reason, suspendedReason)
	if r.wasDone {
		end = Done
	}
	r.resumes = r.State
	return s.enter(ctx, tx, a, &r, end, reason)
}

// suspendEmptied suspends the open rollouts that have lost all of their devices to r.
func (s *Service) suspendEmptied(ctx context.Context, tx *store.Tx, a iam.Actor, r Rollout) error {
	others, err := selectRollouts(ctx, tx, `org = $1 AND name = $2 AND id <> $3 AND `+isOpen, r.org, r.name, r.ID)
	if err != nil {
		return err
	}
	for _, old := range others {
		if err := s.count(ctx, tx, &old); err != nil {
			return err
		}
		emptied, err := isEmptied(ctx, tx, old)
		if err != nil {
			return err
		}
		if !emptied {
			continue
		}
		if err := s.suspend(ctx, tx, a, old); err != nil {
			return err
		}
	}
	return nil
}

// heir returns the newest earlier rollout that has got one of the first devices of r back, or "".
func heir(ctx context.Context, tx *store.Tx, r Rollout) (string, error) {
	const q = `SELECT r.id || ' of ' || r.name || '@' || r.version
		FROM (SELECT type, device FROM rollout_device WHERE org = $1 AND rollout = $2 ORDER BY type, device LIMIT $5) AS own
		CROSS JOIN rollout_device t CROSS JOIN rollout r
		WHERE t.org = $1 AND t.type = own.type AND t.device = own.device AND t.superseded = FALSE
			AND r.org = t.org AND r.id = t.rollout AND r.name = $3 AND r.created_at < $4 AND ` + stands + `
		ORDER BY r.created_at DESC LIMIT 1`
	found, err := store.Column[string](ctx, tx, q, r.org, r.ID, r.name, r.Created.UnixMicro(), maxListed)
	return cmp.Or(found...), err
}
