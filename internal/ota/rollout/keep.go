package rollout

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A rollout with Plan.Keep repeats its choice whenever devices or groups have changed.
// A device that joins gets a row like any other, so nothing else differs from an ordinary rollout.

// keepEvery is how often all choices are repeated anyway, as for conditions on last_seen.
const keepEvery = 10 * time.Minute

// leftGroups is the Target.released of a device that has left the groups of such a rollout.
const leftGroups = "is no longer in the rollout's groups"

// deviceChanges holds the organisations whose devices have changed since their rollouts last selected devices. It is a devices.Watcher.
type deviceChanges struct {
	orgs sync.Map // a set of auth.OrgID
	due  background.Signal
}

// DeviceChanged implements devices.Watcher.
func (c *deviceChanges) DeviceChanged(org auth.OrgID, _ records.DeviceName) { c.OrgChanged(org) }

// OrgChanged implements devices.Watcher.
func (c *deviceChanges) OrgChanged(org auth.OrgID) {
	c.orgs.Store(org, true)
	c.due.Notify()
}

// take returns the changed organisations, and forgets them.
func (c *deviceChanges) take() map[auth.OrgID]bool {
	changed := map[auth.OrgID]bool{}
	for key := range c.orgs.Range {
		c.orgs.Delete(key)
		org, _ := key.(auth.OrgID)
		changed[org] = true
	}
	return changed
}

// runKeeping repeats the choices until ctx ends. It works about a twentieth of the time at most.
func (s *Service) runKeeping(ctx context.Context) {
	var lastOfAll time.Time
	background.Run(ctx, s.Log, background.Job{
		Do: func(ctx context.Context) error {
			ofAll := time.Since(lastOfAll) >= keepEvery
			if err := s.repeatChoices(ctx, ofAll); err != nil {
				lastOfAll = time.Time{}
				return err
			}
			if ofAll {
				lastOfAll = time.Now()
			}
			return nil
		},
		AtStart: true,
		Wake:    s.changes.due,
		Every:   keepEvery / 2,
		Rest:    func(last background.Result) time.Duration { return min(max(20*last.Took, time.Second), keepEvery) },
		Retry:   background.RetryAfter(time.Minute),
		Failure: "cannot add devices to a rollout that keeps them on a version; trying again",
	})
}

// repeatChoices selects the devices again for the rollouts of the changed organisations, or of all. The newest rollout
// comes first, so that a new device is never offered the version of an older rollout.
func (s *Service) repeatChoices(ctx context.Context, ofAll bool) error {
	changed := s.changes.take()
	all, err := store.Read(store.ForAll(ctx), s.DB, func(tx *store.Tx) ([]Rollout, error) {
		return selectRollouts(ctx, tx, `r.keep AND `+stands+` AND r.org IN (`+records.EnabledOrgs+`) ORDER BY created_at DESC`)
	})
	for _, r := range all {
		if !ofAll && !changed[r.org] {
			continue
		}
		if problem := s.repeatChoice(ctx, r); problem != nil {
			err = errors.Join(err, fmt.Errorf("%s of %s: %w", r.ID, r.org, problem))
		}
	}
	return err
}

// repeatChoice brings the devices of r in line with its plan. It halts r if a group or the type is gone.
func (s *Service) repeatChoice(ctx context.Context, r Rollout) error {
	if !r.backlog.isEmpty() {
		s.changes.OrgChanged(r.org)
		return nil
	}
	problem := s.followChoice(ctx, r)
	switch errs.CodeOf(problem) {
	case errs.Conflict: // a group is being filled
		s.changes.OrgChanged(r.org)
		return nil
	case errs.NotFound:
	default:
		return problem
	}
	return s.update(ctx, r.org, func(tx *store.Tx) error {
		r, err := read(ctx, tx, r.org, r.ID)
		if err != nil || r.State != Running && r.State != Done {
			return err
		}
		return s.stop(ctx, tx, r, Halted, "it cannot keep its devices on the version: "+errs.Message(problem))
	})
}

func (s *Service) followChoice(ctx context.Context, r Rollout) error {
	releases, err := s.checkGroups(ctx, r)
	if err != nil {
		return err
	}
	for at := new(choice); at != nil; {
		var names []records.DeviceName
		names, at, err = s.selectNext(ctx, r, *at)
		if err != nil {
			return err
		}
		if err := s.join(ctx, r, names); err != nil {
			return err
		}
	}
	for more := releases; more; {
		more, err = s.releaseSome(ctx, r)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkGroups refuses a group that was deleted and created again under the same ID. It reports whether r releases devices that
// leave its groups. r does not if the update itself can make them leave, through a condition on data that they report.
func (s *Service) checkGroups(ctx context.Context, r Rollout) (releases bool, err error) {
	releases = len(r.Plan.Groups) > 0
	err = s.view(ctx, r.org, func(tx *store.Tx) error {
		for _, id := range r.groups() {
			g, err := records.ReadGroup(ctx, tx, r.org, id)
			if err != nil {
				return err
			}
			if g.Created.After(r.Changed) || r.State == Halted && g.Created.After(r.Created) {
				return errs.E(errs.NotFound, "the group %q was deleted and made again; resume the rollout to use the new one", id)
			}
			releases = releases && !g.Reported
		}
		return nil
	})
	return releases, err
}

// groups returns the IDs of the plan's groups.
func (r Rollout) groups() (all []string) {
	for _, one := range r.Plan.selectors() {
		if one.Group != "" {
			all = append(all, one.Group)
		}
	}
	return all
}

// join adds the selected devices that r does not have, or has released.
func (s *Service) join(ctx context.Context, which Rollout, names []records.DeviceName) error {
	return s.ifNeeded(ctx, which.org, func(tx *store.Tx) (writer, error) {
		var missing []records.DeviceName
		for _, some := range listsOf(names) {
			q := iam.Statement{Args: []any{which.org, some.typ, which.ID, leftGroups}}
			query := `SELECT d.type, d.id` + records.FromDevices + `AND d.type = $2 AND d.disabled = FALSE AND ` + q.In("d.id", some.ids) + `
				AND NOT EXISTS (SELECT 1 FROM rollout_device t
					WHERE t.org = $1 AND t.rollout = $3 AND t.type = d.type AND t.device = d.id AND t.released <> $4)`
			found, err := store.List(ctx, tx, (*records.DeviceName).ScanRow, query, q.Args...)
			if err != nil {
				return nil, err
			}
			missing = append(missing, found...)
		}
		if len(missing) == 0 {
			return nil, nil
		}
		return func() error { return s.extend(ctx, tx, which, missing) }, nil
	})
}

func (s *Service) extend(ctx context.Context, tx *store.Tx, which Rollout, names []records.DeviceName) error {
	r, err := read(ctx, tx, which.org, which.ID)
	if err != nil || !r.stands() {
		return err
	}
	rejoin := func(one stack) {
		a := &one[one.indexOf(r.ID)]
		if a.cause == ofExclusion {
			a.apply(movedOn, s.Now())
		}
		a.released = ""
	}
	c := s.reconciler(tx, r.org, r.name)
	for _, some := range listsOf(names) {
		if _, err := insertRows(ctx, tx, r, some, true); err != nil {
			return err
		}
		if err := c.reconcile(ctx, some, r.ID, rejoin); err != nil {
			return err
		}
	}
	if err := s.count(ctx, tx, &r); err != nil {
		return err
	}
	if r.Devices[Waiting] > 0 {
		if err := s.reopen(ctx, tx, r); err != nil {
			return err
		}
	}
	tx.OnCommit(s.Wake)
	return self.Record(ctx, tx, r.org, "rollout.extend", r.ID, map[string]any{"artifact": r.Plan.Artifact, "added": len(names)})
}

// releaseSome releases one batch of the devices that have left r's groups, and reports whether there were any.
// A device that has the file stays until its soak ends.
func (s *Service) releaseSome(ctx context.Context, r Rollout) (found bool, err error) {
	var names []records.DeviceName
	err = s.view(ctx, r.org, func(tx *store.Tx) error {
		q := iam.Statement{Args: []any{r.org, r.ID, s.batch}}
		query := `SELECT t.type, t.device FROM rollout_device t` + records.JoinDevice("t") + `
			WHERE t.org = $1 AND t.rollout = $2 AND t.released = '' AND t.state <> 'watching' AND (t.state <> 'updating' OR t.fetched = 0)
				AND NOT ` + records.InGroups(&q, r.org, "d", r.groups()) + ` ORDER BY t.type, t.device LIMIT $3`
		names, err = store.List(ctx, tx, (*records.DeviceName).ScanRow, query, q.Args...)
		return err
	})
	if err != nil || len(names) == 0 {
		return false, err
	}
	release := func(one stack) {
		if i := one.indexOf(r.ID); i != none {
			one[i].released = leftGroups
		}
	}
	return true, s.update(ctx, r.org, func(tx *store.Tx) error {
		c := s.reconciler(tx, r.org, r.name)
		for _, some := range listsOf(names) {
			if err := c.reconcile(ctx, some, r.ID, release); err != nil {
				return err
			}
		}
		return self.Record(ctx, tx, r.org, "rollout.extend", r.ID, map[string]any{"artifact": r.Plan.Artifact, "released": len(names)})
	})
}
