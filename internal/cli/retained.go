package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

func retainedCommand(e *env) *cobra.Command {
	return group("retained", "Retained messages: the last value of a topic", retainedList(e), retainedShow(e), retainedDelete(e))
}

// dayIfKnown is day for a time that may be absent.
func dayIfKnown(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return day(t)
}

// listedTopic keeps one long topic from widening every row, and shows blanks at a topic's ends.
func listedTopic(name string) string {
	if name != strings.TrimSpace(name) {
		name = `"` + name + `"`
	}
	return safetext.Ellipsis(name, 200)
}

func retainedList(e *env) *cobra.Command {
	var q client.ListRetainedQuery
	c := newCommand("list [FILTER]", "List retained messages by topic", args(0, 1))
	c.Example = "  keepmq retained list 'site/#'"
	pageFlags(c, &q.Limit, &q.After)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		q.Filter = first(a...)
		head := []string{"TOPIC", "BYTES", "QOS", "RECEIVED", "PUBLISHER"}
		return listOf(r.pagedAPI().ListRetained(ctx, r.org, q)).printPage(e, head, func(m client.RetainedTopic) []string {
			return []string{listedTopic(m.Topic), fmt.Sprint(m.Bytes), fmt.Sprint(m.QOS), dayIfKnown(m.Received), m.Publisher}
		})
	})
}

func retainedShow(e *env) *cobra.Command {
	c := newCommand("show TOPIC", "Print the payload of a retained message", args(1, 1))
	c.Long = "Print the payload of a retained message. A file or a pipe gets its exact bytes; a terminal gets control codes escaped."
	c.Example = "  keepmq retained show site/hall/state\n  keepmq retained show camera/1/image > image.jpg"
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		found := answerOf(r.api().GetRetained(ctx, r.org, client.GetRetainedQuery{Topic: a[0]}))
		return found.print(e, func(m client.RetainedMessage) error {
			if e.out.IsTerminal() {
				m.Payload = append(m.Payload, '\n')
			}
			_, err := e.out.Write(m.Payload)
			return err
		})
	})
}

func retainedDelete(e *env) *cobra.Command {
	var dryRun bool
	c := newCommand("delete TOPIC|FILTER", "Delete retained messages; subscribers get an empty message for each", args(1, 1))
	c.Example = "  keepmq retained delete site/hall/state\n  keepmq retained delete 'site/old/#' --yes"
	yes := yesFlag(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only count the messages")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if !*yes && !dryRun {
			in := client.RetainedDeletion{Filter: a[0], DryRun: true}
			found, err := r.api().DeleteRetained(ctx, r.org, in)
			if err != nil {
				return err
			}
			if found.Messages == 0 {
				dryRun = true // nobody has agreed to delete what may arrive meanwhile
			} else if err := e.sure(false, retainedCount(found)+" on "+a[0]); err != nil {
				return err
			}
		}
		in := client.RetainedDeletion{Filter: a[0], DryRun: dryRun}
		return answerOf(r.api().DeleteRetained(ctx, r.org, in)).print(e, func(x client.DeletedRetained) error {
			switch {
			case x.Messages == 0:
				return e.done("No retained message matches %s.", a[0])
			case dryRun:
				return e.done("Would delete %s.", retainedCount(x))
			}
			return e.done("Deleted %s.", retainedCount(x))
		})
	})
}

func retainedCount(x client.DeletedRetained) string {
	if x.Messages == 1 {
		return "1 retained message"
	}
	return fmt.Sprintf("%d retained messages", x.Messages)
}
