package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func queueCommand(e *env) *cobra.Command {
	return group("queue", "Messages that wait in persistent sessions",
		queueList(e), queueClear(e), queueDelete(e))
}

func queueList(e *env) *cobra.Command {
	var q client.ListQueuesQuery
	c := newCommand("list", "List the queues, fullest first", args(0, 0))
	c.Flags().Int64Var(&q.Limit, "limit", 100, "show at most this many, 1 to 500")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		queues, err := r.pagedAPI().ListQueues(ctx, r.org, q)
		if err == nil && int64(len(queues.Items)) == q.Limit {
			defer e.note("these are the %d fullest; keepmq client list --offline has all sessions", q.Limit)
		}
		return listOf(queues, err).printPage(e, queueHead, queueRow)
	})
}

var queueHead = []string{"ID", "FULL", "MESSAGES", "DROPPED", "WHEN FULL", "LAST SEEN", "WHO", "CLIENT", "FIRST DROPPED", "LAST DROPPED"}

func queueRow(q client.Queue) []string {
	seen := "connected"
	if !q.Connected {
		seen = day(q.Disconnected)
	}
	return []string{q.ID, fmt.Sprint(q.Percent, "%"), fmt.Sprint(q.Messages), fmt.Sprint(q.Dropped), q.Policy, seen, q.Principal, q.Client,
		dropTime(q.FirstDropped), dropTime(q.LastDropped)}
}

// dropTime shows when a dropped message was published. It has seconds, by which to look for the gap.
func dropTime(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.DateTime)
}

func queueClear(e *env) *cobra.Command {
	c := newCommand("clear ID", "Drop the messages that wait in a queue; its subscriptions stay", args(1, 1))
	yes := yesFlag(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := e.sure(*yes, "the messages in queue "+a[0]); err != nil {
			return err
		}
		return answerOf(r.api().ClearQueue(ctx, r.org, a[0])).print(e, func(x client.ClearedQueue) error {
			return e.done("Dropped %d messages from queue %s.", x.Dropped, a[0])
		})
	})
}
