package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func groupSet(e *env) *cobra.Command {
	var description, where string
	c := newCommand("set ID", "Change the condition or the description of a resource group", args(1, 1))
	c.Long = "At a terminal, it shows who gains and loses which devices, and asks first."
	c.Example = `  keepmq group set north --where 'metadata.region in ("north", "coast")' --dry-run`
	c.Flags().StringVar(&description, "description", "", "what its devices have in common")
	whereFlag(c, &where, "keep the devices that meet this condition in the group")
	dryRun, yes := dryRunFlag(c), yesFlag(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if where == "" && (*dryRun || !c.Flags().Changed("description")) {
			return usage(c, "give --where or --description; --dry-run needs --where")
		}
		if *dryRun || where != "" && e.asks(*yes) {
			err := e.previewCondition(ctx, r, a[0], where, *dryRun)
			if err != nil || *dryRun {
				return err
			}
		}
		g, err := r.api().GetGroup(ctx, r.org, a[0])
		if err != nil {
			return err
		}
		takeIf(c.Flags().Changed("description"), &g.Description, description)
		g, err = r.api().UpdateGroup(ctx, r.org, a[0], client.GroupDescription{Description: g.Description, Where: unlessZero(where)})
		if err == nil && g.State == records.GroupFilling {
			g, err = e.awaitFilled(ctx, r, g.ID)
		}
		return answerOf(g, err).print(e, e.printGroup)
	})
}

// previewCondition prints what a new condition would do or, unless it is a dry run, asks whether to go on.
func (e *env) previewCondition(ctx context.Context, r *remote, id, where string, dryRun bool) error {
	p, err := r.api().PreviewGroup(ctx, r.org, id, client.GroupCondition{Where: where})
	if err != nil {
		return err
	}
	sentences := devices.GroupPreview{Joining: sampleOf(p.Joining), Leaving: sampleOf(p.Leaving), Users: p.Users}.Sentences()
	if dryRun {
		e.notePlace()
		return e.result(p, func() error {
			_, err := fmt.Fprintln(e.out, first(strings.Join(mapped(sentences, printable), "\n"), "The group would keep the same devices."))
			return err
		})
	}
	if len(sentences) == 0 {
		return nil
	}
	for _, sentence := range sentences {
		e.note("%s", sentence)
	}
	return e.agreed("Change the condition of group "+id+"?", "nothing was changed")
}

// groupDelete first says who loses access.
func groupDelete(e *env) *cobra.Command {
	c := deleteCommand(e, "delete ID", "Delete a resource group; its devices stay", op.DeleteGroup, "resource group")
	return runFirst(c, func(ctx context.Context, a []string) error {
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		p, _ := r.api().PreviewGroup(ctx, r.org, a[0], client.GroupCondition{}) // after a failure, the deletion says what is wrong
		for _, sentence := range (devices.GroupPreview{Users: p.Users}).DeletionSentences() {
			e.note("%s", sentence)
		}
		return nil
	})
}
