package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/artifact"
	"github.com/keepmq/keepmq/internal/auth"
	"github.com/keepmq/keepmq/internal/errs"
	"github.com/keepmq/keepmq/internal/permission"
	"github.com/keepmq/keepmq/internal/registry"
	"github.com/keepmq/keepmq/internal/store"
)

// A Control is an operator's order to a rollout.
type Control struct {
	Do         string `json:"do" enum:"pause,resume,back,cancel"`
	SkipFailed bool   `json:"skip_failed,omitempty" doc:"With resume: leave the failed devices out, instead of trying them again."`
	Now        bool   `json:"now,omitempty" doc:"With back: ignore the maintenance window."`
}

var orders = map[string]struct {
	to   string
	from []string
}{
	"pause":  {Paused, []string{Running, Paused}},
	"resume": {Running, []string{Running, Paused, Halted}},
	"back":   {RollingBack, []string{Running, Paused, Halted, RollingBack, RolledBack, Done, Cancelled}},
	"cancel": {Cancelled, []string{Running, Paused, Halted, RollingBack, Cancelled}},
}

// Allows reports whether an order applies in the rollout's state.
func (r Rollout) Allows(order string) bool { return slices.Contains(orders[order].from, r.State) }

// Control carries out an order.
func (s *Service) Control(ctx context.Context, a registry.Actor, org auth.OrgID, id string, c Control) (r Rollout, err error) {
	if err := s.may(ctx, a, org, permission.DeviceManage); err != nil {
		return r, err
	}
	err = s.update(ctx, org, func(tx *store.Tx) error {
		if r, err = read(ctx, tx, org, id); err != nil {
			return err
		}
		if !r.Allows(c.Do) {
			return errs.E(errs.Conflict, "cannot %.10s rollout %s, which is %s", c.Do, r.ID, strings.ReplaceAll(r.State, "_", " "))
		}
		switch c.Do {
		case "resume":
			r.Reason, err = "", s.retry(ctx, tx, r, c.SkipFailed)
		case "back":
			if err = s.moveAll(ctx, tx, r, ToRevert, `state = 'stuck'`); c.Now {
				r.Plan.Window, r.terms.window = "", nil
			}
		}
		if err != nil {
			return err
		}
		return s.enter(ctx, tx, a, &r, orders[c.Do].to, r.Reason)
	})
	return r, err
}

// retry gives failed devices another attempt, or another soak if they have the version.
func (s *Service) retry(ctx context.Context, tx *store.Tx, r Rollout, skip bool) error {
	if _, err := artifact.Usable(ctx, tx, r.org, r.name, r.version); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, `UPDATE rollout_device SET revision = revision + 1, changed_at = $3, started_at = $3, connects = 0, seen = FALSE,
		state = CASE WHEN $4 OR superseded THEN 'skipped' WHEN installed THEN 'watching' ELSE 'waiting' END, reason = CASE WHEN $4 THEN reason ELSE '' END
		WHERE org = $1 AND rollout = $2 AND state = 'failed'`, r.org, r.ID, s.Now().UnixMicro(), skip)
	return err
}

func (s *Service) moveAll(ctx context.Context, tx *store.Tx, r Rollout, state, where string) error {
	_, err := tx.ExecContext(ctx, `UPDATE rollout_device SET revision = revision + 1, state = $3, changed_at = $4 WHERE org = $1 AND rollout = $2 AND NOT superseded AND `+where,
		r.org, r.ID, state, s.Now().UnixMicro())
	return err
}

// enter moves a rollout and its devices to a state, and records and announces that.
func (s *Service) enter(ctx context.Context, tx *store.Tx, a registry.Actor, r *Rollout, state, reason string) (err error) {
	if r.State, r.Reason, r.Changed = state, reason, s.Now().UTC(); state != Running {
		tx.Raise(store.Urgent) // a full disk must not keep bad firmware flowing
	}
	switch state {
	case RollingBack:
		err = cmp.Or(s.moveAll(ctx, tx, *r, Skipped, `state = 'waiting'`),
			s.moveAll(ctx, tx, *r, ToRevert, `state IN ('watching', 'healthy', 'failed', 'skipped') AND installed`))
	case Cancelled:
		err = s.moveAll(ctx, tx, *r, Skipped, `state IN ('waiting', 'to_revert')`)
	}
	plan, failed := json.Marshal(r.Plan)
	if err := cmp.Or(err, failed, s.count(ctx, tx, r)); err != nil {
		return err
	}
	tx.OnCommit(s.Wake)
	_, err = tx.ExecContext(ctx, `UPDATE rollout SET state = $3, reason = $4, phase = $5, slots = $6, changed_at = $7, plan = $8 WHERE org = $1 AND id = $2`,
		r.org, r.ID, state, reason, r.Phase, r.free(), r.Changed.UnixMicro(), string(plan))
	return cmp.Or(err, s.Alerts.Announce(ctx, tx, r.org, "rollout."+state, r),
		a.Record(ctx, tx, r.org, "rollout."+state, r.ID, map[string]any{"artifact": r.Plan.Artifact, "devices": r.Total, "phase": r.Phase, "reason": reason}))
}
