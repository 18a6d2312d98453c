package incident

import (
	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Containment is the steps that one request planned or took.
type Containment struct {
	Steps []Step `json:"steps"`
	More  bool   `json:"more,omitempty" doc:"More steps remain; ask again."`
}

// Contain shuts out an incident's credential and those made with it, and tells the owners.
// A failed step does not stop the others. Asking again, also after a crash, takes the steps
// that remain.
func (s *Service) Contain(ctx context.Context, a iam.Actor, org auth.OrgID, id string, m Measures) (Containment, error) {
	c := Containment{Steps: []Step{}}
	x, done, err := s.begin(ctx, a, org, id)
	if err != nil {
		return c, err
	}
	defer done()
	if x.Credential == "" {
		return c, errs.E(errs.Conflict, "this incident names no credential, so there is none to contain; open another for each stolen one")
	}
	if m.LockOnly && m.Replace {
		return c, errs.E(errs.Invalid, "lock_only and replace exclude each other: the old credential must be revoked before its lock is lifted")
	}
	ctx = context.WithoutCancel(ctx) // a dropped connection must not leave it half done
	entries, taken, err := s.entries(ctx, x)
	if err != nil {
		return c, err
	}
	tried, failed := map[[2]string]bool{}, false
	// The thief may create credentials until the last moment, so plan again until nothing is new.
	for before := -1; before < len(c.Steps) && !c.More; {
		before = len(c.Steps)
		var plan []Step
		if plan, c.More, err = s.plan(ctx, x, m, slices.Concat(taken, c.Steps)); err != nil || m.DryRun {
			c.Steps = append(c.Steps, plan...)
			if err == nil {
				c.Steps = append(c.Steps, s.plantSteps(ctx, x, m)...)
			}
			return c, err
		}
		busy := c.More // the lock is lifted only in a round that finds nothing else
		for _, step := range plan {
			k, order := [2]string{step.Action, step.Credential}, actions[step.Action].order
			if tried[k] || busy && order >= replacing {
				continue
			}
			tried[k], busy = true, order < replacing
			if order == replacing && failed {
				step.State, step.Error = Failed, "skipped because an earlier step failed"
			} else if step.State == Planned {
				if err := s.apply(ctx, a, x, &step, Done); err != nil {
					s.Log.Warn("a step of containment failed", "org", org, "incident", x.ID, "err", err)
					step.State, step.Error, failed = Failed, cmp.Or(errs.Message(err), "the server's log says why"), true
				}
			}
			c.Steps = append(c.Steps, step)
		}
		c.More = c.More || len(c.Steps) >= 2*maxSteps
	}
	c.Steps = append(c.Steps, s.plantSteps(ctx, x, m)...) // last, so that reading configurations delays no lock
	untold := entries[len(entries)-1].Kind == "step"      // the previous request was cut short
	if c.More || !untold && !slices.ContainsFunc(c.Steps, func(s Step) bool { return s.State == Done }) {
		return c, nil
	}
	text := "The affected credentials have been shut out."
	needsPerson := func(s Step) bool {
		return slices.Contains([]string{delegate, review, plant, renewKeys, checkKeyService}, s.Action)
	}
	if failed || len(m.Spare) > 0 || slices.ContainsFunc(c.Steps, needsPerson) {
		text = "Some of the affected credentials have been shut out."
	}
	if _, err := s.announce(ctx, a, x, "update", text, nil); err != nil { // the new tokens must still reach the caller
		c.Steps = append(c.Steps, Step{Action: "tell", State: Failed, Text: "Tell the owners", Error: errs.Message(err)})
	}
	return c, nil
}

// begin locks the organisation's mutex in turns, and returns an open incident that the actor may change.
func (s *Service) begin(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (x Incident, done func(), err error) {
	if err := s.mayLead(ctx, a, org); err != nil {
		return x, nil, err
	}
	done = s.takeTurn(org)
	if x, err = s.toChange(ctx, a, org, id); err == nil && !x.Closed.IsZero() {
		err = errClosed
	}
	if err != nil {
		done()
	}
	return x, done, err
}

// apply performs or undoes a step, and adds it to the timeline in the same transaction.
func (s *Service) apply(ctx context.Context, a iam.Actor, x Incident, step *Step, state string) error {
	action, kind := step.Action, "step"
	if state == Undone {
		action, kind = actions[action].inverse, "undo"
	}
	var after Step
	enter := func(tx *store.Tx) error {
		after = *step
		after.State = state
		return s.enter(ctx, tx, a, x, kind, step.Text, &after)
	}
	along := audit.Along(ctx, a.Principal, func(tx *store.Tx, _ audit.Event) error { return enter(tx) })
	token, err := s.take(along, a, x, action, step.Credential)
	deleted := state == Undone && err != nil && errs.CodeOf(err) == errs.NotFound
	unchanged := err == nil && after.State == ""
	if deleted || unchanged { // it was already done by hand, so there was no audit record to add the step with
		err = s.DB.Update(scoped(ctx, x.Org), enter)
	}
	if err == nil {
		*step = after
		step.Secret = token.Reveal()
	}
	return err
}

// Undo reverses one step, or with 0 the last one. The steps on one credential are undone
// in reverse order.
func (s *Service) Undo(ctx context.Context, a iam.Actor, org auth.OrgID, id string, number int) (Step, error) {
	x, done, err := s.begin(ctx, a, org, id)
	if err != nil {
		return Step{}, err
	}
	defer done()
	_, steps, err := s.entries(ctx, x)
	if err != nil {
		return Step{}, err
	}
	steps = slices.DeleteFunc(steps, func(s Step) bool { return s.State != Done || s.Undo == "" })
	i, ok := findStep(steps, number)
	if number == 0 {
		i, ok = len(steps)-1, len(steps) > 0
	}
	if !ok {
		return Step{}, errs.E(errs.Conflict, "there is no such step left to undo; keepmq incident show lists the steps")
	}
	for _, later := range slices.Backward(steps[i+1:]) {
		if later.Credential == steps[i].Credential {
			return Step{}, errs.E(errs.Conflict, "undo step %d first: %s", later.Number, later.Text)
		}
	}
	err = s.apply(ctx, a, x, &steps[i], Undone)
	return steps[i], err
}
