package rollout

import (
	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A reconciler reads, settles and writes the stacks of one artifact name within a transaction.
type reconciler struct {
	*Service
	tx       *store.Tx
	org      auth.OrgID
	name     string
	rollouts map[string]Rollout // as they were first read, by ID
}

func (s *Service) reconciler(tx *store.Tx, org auth.OrgID, name string) reconciler {
	return reconciler{Service: s, tx: tx, org: org, name: name, rollouts: map[string]Rollout{}}
}

// load returns the stacks of some devices. Unless whole is set, it omits the rows of earlier releases: rows that are
// superseded and whose version the device no longer runs. Rows of the rollout with the ID also are always included.
func (c reconciler) load(ctx context.Context, some list, whole bool, also string) ([]stack, error) {
	q := iam.Statement{Args: []any{c.org, c.name}}
	query := `SELECT ` + targetColumns + `, t.rollout FROM rollout_device t CROSS JOIN rollout r
		WHERE t.org = $1 AND ` + some.condition(&q) + ` AND r.org = t.org AND r.id = t.rollout AND r.name = $2`
	if !whole {
		query += ` AND (t.superseded = FALSE OR t.installed OR r.id = ` + q.Arg(also) + `)`
	}
	rows, err := store.Collect(ctx, c.tx, func(a *assignment) []any { return append(a.fields(), &a.in.ID) }, query, q.Args...)
	if err != nil {
		return nil, err
	}
	byDevice := map[string]stack{}
	for _, a := range rows {
		a.in, err = c.rollout(ctx, a.in.ID)
		if err != nil {
			return nil, err
		}
		byDevice[a.Device] = append(byDevice[a.Device], a)
	}
	var all []stack
	for _, id := range some.ids {
		if one := byDevice[id]; len(one) > 0 {
			slices.SortFunc(one, func(a, b assignment) int {
				return cmp.Or(a.in.Created.Compare(b.in.Created), cmp.Compare(a.in.ID, b.in.ID))
			})
			all = append(all, one)
		}
	}
	return all, nil
}

func (c reconciler) rollout(ctx context.Context, id string) (Rollout, error) {
	if r, known := c.rollouts[id]; known {
		return r, nil
	}
	r, err := read(ctx, c.tx, c.org, id)
	if err == nil {
		c.rollouts[id] = r
	}
	return r, err
}

// reconcile applies a change, if any, to the stacks of some devices, and settles them. Each has its row of the rollout id.
func (c reconciler) reconcile(ctx context.Context, some list, id string, change func(stack)) error {
	stacks, err := c.load(ctx, some, false, id)
	if err != nil {
		return err
	}
	// While all these rollouts want the device, the newest holds it, and earlier releases do not matter.
	needsHistory := func(s stack) bool {
		s = slices.Clone(s)
		if change != nil {
			change(s)
		}
		return s.newest(func(a *assignment) bool { return !a.claims() }) != none
	}
	if slices.ContainsFunc(stacks, needsHistory) {
		stacks, err = c.load(ctx, some, true, "")
		if err != nil {
			return err
		}
	}
	for _, before := range stacks {
		after := slices.Clone(before)
		if change != nil {
			change(after)
		}
		after.settle(c.Now())
		if err := c.write(ctx, before, after); err != nil {
			return err
		}
	}
	return nil
}

// write stores the rows that have changed.
func (c reconciler) write(ctx context.Context, before, after stack) error {
	for i, a := range after {
		if _, err := c.writeRow(ctx, c.tx, a.in, before[i].Target, a.Target); err != nil {
			return err
		}
	}
	return nil
}

// wholeStack returns all rows of one device. There may be none.
func (c reconciler) wholeStack(ctx context.Context, d records.DeviceName) (stack, error) {
	stacks, err := c.load(ctx, list{d.Type, []string{d.ID}}, true, "")
	if len(stacks) == 0 {
		return nil, err
	}
	return stacks[0], err
}

// save writes t, unless its row has changed since it was read as old, and updates the device's other rollouts to match.
func (s *Service) save(ctx context.Context, tx *store.Tx, r Rollout, old, t Target) error {
	written, err := s.writeRow(ctx, tx, r, old, t)
	if !written {
		return err
	}
	return s.afterWrite(ctx, tx, r, old, t)
}

// afterWrite is the second half of save.
func (s *Service) afterWrite(ctx context.Context, tx *store.Tx, r Rollout, old, t Target) error {
	c, d := s.reconciler(tx, r.org, r.name), records.DeviceName{Type: t.Type, ID: t.Device}
	if t.Runs == old.Runs {
		if t.State == old.State && t.pending == old.pending && t.mayHaveInstalled() == old.mayHaveInstalled() {
			return nil
		}
		return c.reconcile(ctx, list{d.Type, []string{d.ID}}, r.ID, nil)
	}
	before, err := c.wholeStack(ctx, d)
	if err != nil {
		return err
	}
	after := slices.Clone(before)
	after.learn(t.Runs, after.indexOf(r.ID), s.Now())
	after.settle(s.Now())
	if err := c.write(ctx, before, after); err != nil {
		return err
	}
	return s.saveSoftware(ctx, tx, r.org, d, Software{Name: r.name, Version: t.Runs}, t.Via)
}
