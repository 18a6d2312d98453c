package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/hours"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/store"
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
	"cancel": {Cancelled, []string{Running, Paused, Halted, RollingBack, Done, Cancelled}},
}

// Allows reports whether an order applies in the rollout's state. A rollout that may reopen can be paused in advance.
func (r Rollout) Allows(order string) bool {
	if r.State == Done && r.Plan.Keep && order == "pause" {
		return true
	}
	return slices.Contains(orders[order].from, cmp.Or(r.resumes, r.State))
}

// MayCancel reports whether cancelling would change anything.
func (r Rollout) MayCancel() bool { return r.Allows("cancel") && !r.wasCancelled() }

// Control carries out an order.
func (s *Service) Control(ctx context.Context, a iam.Actor, org auth.OrgID, id string, c Control) (r Rollout, err error) {
	if err := s.may(ctx, a, org, rbac.DeviceManage); err != nil {
		return r, err
	}
	err = s.update(ctx, org, func(tx *store.Tx) error {
		if r, err = read(ctx, tx, org, id); err != nil {
			return err
		}
		if !r.Allows(c.Do) || r.backlog.Order == orderDelete {
			return errs.E(errs.Conflict, "cannot %.10s rollout %s, which is %s", c.Do, r.ID, strings.ReplaceAll(r.State, "_", " "))
		}
		switch c.Do {
		case "resume":
			err = s.resume(ctx, tx, a, &r, c.SkipFailed)
		case "cancel":
			err = s.cancel(ctx, tx, &r)
		case "back":
			err = s.takeBack(ctx, tx, &r)
			if c.Now {
				r.Plan.Window, r.terms.window = "", hours.Hours{}
			}
		}
		if err != nil {
			return err
		}
		r.resumes = ""
		return s.enter(ctx, tx, a, &r, orders[c.Do].to, r.Reason)
	})
	return r, err
}

func (s *Service) resume(ctx context.Context, tx *store.Tx, a iam.Actor, r *Rollout, skipFailed bool) error {
	if _, err := artifact.Usable(ctx, tx, r.org, r.name, r.version); err != nil {
		return err
	}
	r.State, r.Reason = Running, ""
	if r.backlog.Choice != nil {
		r.backlog.Choice.Actor = withoutSession(a)
		if err := r.noteConditions(ctx, tx); err != nil {
			return err
		}
	}
	tx.OnCommit(func() { s.changes.OrgChanged(r.org) })
	if skipFailed {
		return s.issueOrder(ctx, tx, r, orderSkip)
	}
	return s.issueOrder(ctx, tx, r, orderRetry)
}

const heirReason = " is in charge of its devices again; cancel that too if they are to get no update"

// cancel gives the devices of r to the rollouts before it, and says so in its reason.
func (s *Service) cancel(ctx context.Context, tx *store.Tx, r *Rollout) error {
	if r.Reason == suspendedReason {
		r.Reason = ""
	}
	r.State, r.resumes = Cancelled, ""
	if err := s.issueOrder(ctx, tx, r, orderCancel); err != nil {
		return err
	}
	earlier, err := heir(ctx, tx, *r)
	if earlier != "" && r.Reason == "" {
		r.Reason = "rollout " + earlier + heirReason
	}
	return err
}

// takeBack withdraws the version of r from its devices. If it is already withdrawn, the stuck devices try again.
func (s *Service) takeBack(ctx context.Context, tx *store.Tx, r *Rollout) error {
	o := orderBack
	if r.goesBack() && r.backlog.Order != orderBack {
		o = orderBackAgain
	}
	if r.Reason == suspendedReason || strings.HasSuffix(r.Reason, heirReason) {
		r.Reason = ""
	}
	r.State, r.Reason, r.resumes = RollingBack, r.reasonWithoutStuck(), ""
	return s.issueOrder(ctx, tx, r, o)
}

// retry gives a failed device another attempt, or another soak if it has the version.
// It skips a device whose firmware reports a different version name, because neither would help.
func (t *Target) retry(r Rollout, now time.Time) {
	if t.State != Failed {
		return
	}
	if t.installed && !sameVersion(t.Runs, r.version) {
		t.apply(leftOut, now)
		return
	}
	t.forgetFailure()
	t.Reason, t.started = "", now
	if t.installed {
		t.apply(rewatched, now)
	} else {
		t.apply(retried, now)
	}
}

// forgetFailure resets all state that can make a device fail. It keeps the fact that the device has received the file.
func (t *Target) forgetFailure() {
	t.tries, t.fallbacks, t.connects, t.wakings = 0, 0, 0, 0
	t.seen, t.partial, t.fetched = false, false, min(t.fetched, 1)
}

// respellPrevious writes the earlier versions of some devices as the artifact store does. They may have been pushed since.
func respellPrevious(ctx context.Context, tx *store.Tx, r Rollout, some list) error {
	q := iam.Statement{Args: []any{r.org, r.ID}}
	where := ` WHERE org = $1 AND rollout = $2 AND ` + some.condition(&q)
	versions, err := store.Column[string](ctx, tx, `SELECT DISTINCT previous FROM rollout_device t`+where, q.Args...)
	if err != nil {
		return err
	}
	for _, version := range versions {
		stored, err := storedVersion(ctx, tx, r.org, r.name, version)
		if err != nil {
			return err
		}
		if stored == version {
			continue
		}
		q := iam.Statement{Args: slices.Clone(q.Args)}
		query := `UPDATE rollout_device AS t SET revision = revision + 1, previous = ` + q.Arg(stored) + where + ` AND previous = ` + q.Arg(version)
		if err := store.Exec(ctx, tx, query, q.Args...); err != nil {
			return err
		}
	}
	return nil
}

// reopen reopens an ended rollout for a device that no longer runs the wanted version, or that a later rollout has given back.
func (s *Service) reopen(ctx context.Context, tx *store.Tx, which Rollout) error {
	r, err := read(ctx, tx, which.org, which.ID) // another device may just have opened it
	if err != nil || r.Open() || r.wasCancelled() {
		return err
	}
	if r.State == RolledBack {
		return s.enter(ctx, tx, self, &r, RollingBack, r.Reason)
	}
	r.State, r.resumes = cmp.Or(r.resumes, Running), ""
	switch {
	case s.restored(r):
		return s.stop(ctx, tx, r, Halted, restoredReason)
	case r.State == Halted:
		return s.stop(ctx, tx, r, Halted, r.Reason)
	}
	return s.enter(ctx, tx, self, &r, r.State, "")
}

// enter moves a rollout to a state, and records and announces that.
func (s *Service) enter(ctx context.Context, tx *store.Tx, a iam.Actor, r *Rollout, state, reason string) (err error) {
	r.State, r.Reason, r.Changed = state, reason, s.Now().UTC()
	if state != Running {
		tx.Raise(store.Urgent) // a full disk must not prevent stopping bad firmware
	}
	if state == Done && r.Devices[Healthy]+r.Devices[Current] > 0 {
		r.wasDone = true
	}
	plan, err := json.Marshal(r.Plan)
	if err != nil {
		return err
	}
	err = s.count(ctx, tx, r)
	if err != nil {
		return err
	}
	tx.OnCommit(s.Wake)
	tx.OnCommit(s.backlogDue.Notify)
	const q = `UPDATE rollout SET state = $3, reason = $4, phase = $5, slots = $6, changed_at = $7, plan = $8, was_done = $9, resumes = $10
		WHERE org = $1 AND id = $2`
	_, err = tx.ExecContext(ctx, q, r.org, r.ID, state, reason, r.Phase, r.free(), r.Changed.UnixMicro(), string(plan), r.wasDone, r.resumes)
	if err != nil {
		return err
	}
	if state == Running || state == Cancelled { // after a rollback, the alert waits for somebody to see it
		if err := s.Alerts.Follow(ctx, tx, r.stoppedAlert(), alert.Resolved); err != nil {
			return err
		}
	}
	if err := s.Alerts.Announce(ctx, tx, r.org, "rollout."+state, r); err != nil {
		return err
	}
	return a.Record(ctx, tx, r.org, "rollout."+state, r.ID, map[string]any{"artifact": r.Plan.Artifact, "devices": r.Total, "phase": r.Phase, "reason": reason})
}
