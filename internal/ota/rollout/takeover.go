package rollout

import (
	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// hasDevices is the condition that the rollout r is the latest of its artifact for some device.
const hasDevices = ` EXISTS (SELECT 1 FROM rollout_device WHERE org = r.org AND rollout = r.id AND NOT superseded) `

// takeOver ends the part that new devices of r have in the other rollouts of its artifact.
// One that was started while r was still choosing keeps its devices.
func (s *Service) takeOver(ctx context.Context, tx *store.Tx, r Rollout, others []Rollout, some list) error {
	if len(others) == 0 || len(some.ids) == 0 {
		return nil
	}
	type part struct{ rollout, device, state string }
	q := iam.Statement{Args: []any{r.org, r.ID}}
	query := `SELECT rollout, device, state FROM rollout_device t WHERE org = $1 AND rollout <> $2 AND superseded = FALSE AND ` + some.condition(&q)
	parts, err := store.Collect(ctx, tx, func(p *part) []any { return []any{&p.rollout, &p.device, &p.state} }, query, q.Args...)
	if err != nil {
		return err
	}
	for _, other := range others {
		isLater := r.State != "" && other.Created.After(r.Created) // a rollout that is just being started has no state
		shared := list{typ: some.typ}
		for _, p := range parts {
			if p.rollout != other.ID {
				continue
			}
			// A device that was reset does not hold up the next release.
			if !isLater && other.delivers() && !other.wasDone && (p.state == Updating || p.state == Watching) {
				return errs.E(errs.Conflict, "device %s is in the middle of rollout %s; wait, or end that with keepmq rollout cancel %[2]s", p.device, other.ID)
			}
			shared.ids = append(shared.ids, p.device)
		}
		switch {
		case len(shared.ids) == 0:
		case isLater:
			err = supersede(ctx, tx, r, shared)
		default:
			err = s.inherit(ctx, tx, r, other, shared)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inherit carries each device's last good version over from its earlier rollout, and ends
// its part there. A hawkBit action whose result is still owed comes along.
func (s *Service) inherit(ctx context.Context, tx *store.Tx, r, old Rollout, some list) error {
	if err := s.carryOut(ctx, tx, old, some); err != nil { // a version that is being rolled back is not a good one
		return err
	}
	same := sameVersion(old.version, r.version)
	q := iam.Statement{Args: []any{r.org, r.ID, old.ID, old.version, same, same && !r.Plan.Force}}
	const good, owes = `o.state IN ('healthy', 'current')`, `o.pending AND o.fetched > 0 AND o.via = 'hawkbit'`
	query := `UPDATE rollout_device AS t SET (previous, state, installed, action, offered, via, pending, fetched) = (
		SELECT CASE WHEN ` + good + ` AND NOT $5 THEN $4 ELSE o.previous END, CASE WHEN ` + good + ` AND $6 THEN 'current' ELSE 'waiting' END,
			` + good + ` AND $6, o.action, o.offered, o.via, ` + owes + `, CASE WHEN ` + owes + ` THEN 1 ELSE 0 END
		FROM rollout_device o WHERE o.org = $1 AND o.rollout = $3 AND o.type = t.type AND o.device = t.device)
		WHERE org = $1 AND rollout = $2 AND ` + some.condition(&q) + ` RETURNING state`
	states, err := store.Column[string](ctx, tx, query, q.Args...)
	if err != nil {
		return err
	}
	current := slices.DeleteFunc(states, func(state string) bool { return state != Current })
	if err := moveCount(ctx, tx, r, Waiting, Current, int64(len(current))); err != nil {
		return err
	}
	return supersede(ctx, tx, old, some)
}

// supersede ends the part of some devices in r.
func supersede(ctx context.Context, tx *store.Tx, r Rollout, some list) error {
	q := iam.Statement{Args: []any{r.org, r.ID}}
	where := ` WHERE org = $1 AND rollout = $2 AND ` + some.condition(&q)
	mark := `UPDATE rollout_device AS t SET superseded = TRUE, revision = revision + 1` + where + ` RETURNING state`
	states, err := store.Column[string](ctx, tx, mark, q.Args...)
	if err != nil {
		return err
	}
	slices.Sort(states)
	for _, state := range slices.Compact(states) {
		next, listed := transitions[state][takenOver]
		if !listed {
			continue
		}
		n, err := store.Affected(ctx, tx, `UPDATE rollout_device AS t SET state = '`+next+`'`+where+` AND state = '`+state+`'`, q.Args...)
		if err != nil {
			return err
		}
		if err := moveCount(ctx, tx, r, state, next, n); err != nil {
			return err
		}
	}
	return nil
}

// endEmptied ends the open rollouts that have lost all of their devices to r.
func (s *Service) endEmptied(ctx context.Context, tx *store.Tx, a iam.Actor, r Rollout) error {
	emptied, err := selectRollouts(ctx, tx, `org = $1 AND name = $2 AND id <> $3 AND `+isOpen+` AND NOT`+hasDevices, r.org, r.name, r.ID)
	if err != nil {
		return err
	}
	for _, old := range emptied {
		end := Cancelled
		switch {
		case old.backlog.Choice != nil:
			continue
		case old.goesBack():
			end = RolledBack
		case old.wasDone:
			end = Done
		}
		reason := cmp.Or(old.Reason, "rollout "+r.ID+" took its devices over")
		if err := s.enter(ctx, tx, a, &old, end, reason); err != nil {
			return err
		}
	}
	return nil
}
