package cli

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/incident"
)

func (e *incidents) contain() *cobra.Command {
	var m client.Measures
	var yes bool
	c := newCommand("contain", "Lock and revoke the credential and those made with it, and tell the owners", args(0, 0))
	c.Long = "Lock and revoke the credential and those made with it, and tell the owners.\n\n" +
		"It shows its plan and asks first. Running it again takes the steps that remain."
	f := c.Flags()
	f.BoolVar(&m.Replace, "replace", false, "issue a replacement for the credential, then lift its lock")
	f.BoolVar(&m.LockOnly, "lock-only", false, "lock and disable, but revoke nothing")
	f.StringArrayVar(&m.Spare, "spare", nil, "leave this credential alone; repeatable")
	f.BoolVar(&m.DryRun, "dry-run", false, "only show the plan")
	f.BoolVarP(&yes, "yes", "y", false, "do not ask")
	return e.withIncident(c, func(ctx context.Context, r *remote, _ []string) error {
		var got client.Containment
		has := func(state string) bool {
			return slices.ContainsFunc(got.Steps, func(s client.Step) bool { return s.State == state })
		}
		ask := func(m client.Measures) error {
			var err error
			got, err = r.api().ContainIncident(ctx, e.id, client.ContainIncidentQuery{Org: r.org}, m)
			ordered, err := reread[incident.Containment](e.env, err) // --json keeps the server's order of fields
			if err != nil {
				return err
			}
			return e.result(ordered, func() error { return e.printSteps(got.Steps) })
		}
		if !yes && !m.DryRun {
			plan := m
			plan.DryRun = true
			if err := ask(plan); err != nil || !has(incident.Planned) {
				return err
			}
			if err := e.agreed("Take these steps and tell the owners?", "nothing was changed"); err != nil {
				return err
			}
		}
		switch err := ask(m); {
		case err != nil || m.DryRun:
			return err
		case has(incident.Failed):
			return hint("fix the cause and run it again, or leave those credentials out with --spare", "some steps failed")
		case got.More:
			return hint("run it again to take the next steps", "more credentials remain")
		case !has(incident.Done) || e.json:
		case slices.ContainsFunc(got.Steps, func(s client.Step) bool { return s.Undo != "" }):
			e.note("%s", e.inScope("The owners have been told. To reverse the last step: keepmq incident undo"))
		default:
			e.note("The owners have been told.")
		}
		return nil
	})
}

func (e *incidents) printSteps(steps []client.Step) error {
	if len(steps) == 0 {
		return e.done("No steps remain.")
	}
	var rows [][]string
	var after []string
	for _, s := range steps {
		number, undo := "-", s.Undo
		if s.Number > 0 {
			number = itoa(s.Number)
		}
		if s.State != incident.Manual {
			undo = first(undo, "not possible")
		}
		rows = append(rows, []string{number, s.State, s.Text, undo})
		after = append(after, s.Text, s.Error, incident.Step{Action: s.Action}.SecretName()+" (shown once)", s.Secret)
	}
	return errors.Join(e.table([]string{"STEP", "STATE", "WHAT", "UNDO"}, rows), e.facts(after...))
}

func (e *incidents) undo() *cobra.Command {
	c := newCommand("undo [STEP]", "Reverse the last step of containment, or the one with this number", args(0, 1))
	return withRun(c, func(ctx context.Context, a []string) error {
		step, err := strconv.Atoi(first(append(a, "0")...))
		if err != nil || step < len(a) {
			return usage(c, "STEP must be a number from keepmq incident show")
		}
		r, err := e.chosen(ctx)
		if err != nil {
			return err
		}
		in := client.IncidentUndo{Step: int64(step)}
		result := answerOf(r.api().UndoIncidentStep(ctx, e.id, client.UndoIncidentStepQuery{Org: r.org}, in))
		return result.print(e.env, func(s client.Step) error {
			return e.printSteps([]client.Step{s})
		})
	})
}
