package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/sleep"
)

// syncPoll is how often the command asks whether a sync has finished.
const syncPoll = 250 * time.Millisecond

func bridgeSync(e *env) *cobra.Command {
	c := newCommand("sync NAME", "Copy the retained messages that a bridge lacks, and compare both sides", args(1, 1))
	c.Long = "Lists the other broker's retained messages on the incoming topics, copies those that are missing here, and\n" +
		"compares the payloads. It fails unless all are here, and says why. What another client has published here stays."
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		b, err := r.api().SyncBridge(ctx, r.org, a[0])
		for polls := 1; err == nil && b.State.Retained.Status == "running"; polls++ {
			if polls%120 == 0 {
				e.note("Still comparing. The server goes on if you stop waiting; keepmq bridge show has the result.")
			}
			if !sleep.For(ctx, syncPoll) {
				return ctx.Err()
			}
			b, err = r.api().GetBridge(ctx, r.org, a[0])
		}
		result := b.State.Retained
		if err == nil && result.Status == "" {
			return hint("run it again", "the bridge was stopped or restarted during the comparison")
		}
		if err := answerOf(result, err).print(e, e.printComparison); err != nil {
			return err
		}
		if result.Status != "complete" {
			return hint("keep the other broker running, remove the cause, and run this again", "%s", comparisonText(result))
		}
		return nil
	})
}

// comparisonText sums up a comparison in one line.
func comparisonText(c client.RetainedComparison) string {
	switch {
	case c.Status == "running":
		return "the retained messages are being compared"
	case c.Error != "":
		return "retained messages may be missing: " + c.Error
	}
	return fmt.Sprintf("%d of %d retained messages are here", c.Same, c.There)
}

func (e *env) printComparison(c client.RetainedComparison) error {
	if c.Error != "" && c.There == 0 {
		return nil // nothing was counted
	}
	if c.Unseen > 0 {
		e.note("The other broker's statistics count about %d more. Look for topics that start with $ or that the bridge's user may not read.", c.Unseen)
	}
	err := e.facts("Retained there", itoa(c.There), "The same here", itoa(c.Same), "Different", itoa(c.Different),
		"Missing", itoa(c.Missing), "Only here", itoa(c.OnlyHere))
	if err != nil || len(c.Differences) == 0 {
		return err
	}
	var rows [][]string
	for _, d := range c.Differences {
		rows = append(rows, []string{d.Topic, d.Reason})
	}
	return e.table([]string{"\nTOPIC", "WHY"}, rows)
}
