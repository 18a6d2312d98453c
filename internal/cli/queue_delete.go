package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

func queueDelete(e *env) *cobra.Command {
	var filter client.OfflineQueueFilter
	var offlineFor string
	c := newCommand("delete [ID]", "End one persistent session, or many offline ones, with their subscriptions and messages", args(0, 1))
	c.Long = "End the session with an ID from keepmq queue list, or all offline sessions that match the flags.\n" +
		"The flags leave connected clients and bridges alone."
	c.Example = "  keepmq queue delete 2k\n  keepmq queue delete --offline-for 7d --dry-run\n  keepmq queue delete --user phone --offline-for 12h"
	c.Flags().StringVar(&offlineFor, "offline-for", "", "the sessions that have been offline for at least so long, such as 7d or 12h")
	c.Flags().StringVar(&filter.User, "user", "", "the offline sessions of this MQTT user")
	c.Flags().BoolVar(&filter.DryRun, "dry-run", false, "count the sessions that the flags select, list the fullest, and delete nothing")
	yes := yesFlag(c)
	return withRun(c, func(ctx context.Context, a []string) error {
		inBulk := offlineFor != "" || filter.User != ""
		switch {
		case len(a) == 1 && (inBulk || filter.DryRun):
			return usage(c, "--offline-for, --user and --dry-run do not go with an ID")
		case len(a) == 0 && !inBulk:
			return usage(c, "give the ID of a queue, or select sessions with --offline-for or --user")
		}
		if offlineFor != "" {
			period, err := quota.ParsePeriod(offlineFor)
			if err != nil {
				return usage(c, "--offline-for: %s", err)
			}
			filter.OfflineSeconds = int64(period / time.Second)
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if inBulk {
			return e.deleteOfflineQueues(ctx, r, filter, *yes)
		}
		if err := e.sure(*yes, "queue "+a[0]); err != nil {
			return err
		}
		if err := r.api().DeleteQueue(ctx, r.org, a[0]); err != nil {
			return err
		}
		return e.done("Deleted queue %s.", a[0])
	})
}

// deleteOfflineQueues shows how many sessions match, asks for confirmation, and then deletes them.
func (e *env) deleteOfflineQueues(ctx context.Context, r *remote, filter client.OfflineQueueFilter, yes bool) error {
	if !yes && !filter.DryRun {
		trial := filter
		trial.DryRun = true
		found, err := r.api().DeleteOfflineQueues(ctx, r.org, trial)
		if err != nil {
			return err
		}
		if found.Sessions == 0 {
			return e.printDeletedQueues(found, nil, false)
		}
		if err := e.sure(false, offlineWords(found)); err != nil {
			return err
		}
	}
	deleted, err := r.api().DeleteOfflineQueues(ctx, r.org, filter)
	return e.printDeletedQueues(deleted, err, filter.DryRun)
}

// printDeletedQueues prints the latest answer, unless its request failed with err.
func (e *env) printDeletedQueues(deleted client.DeletedQueues, err error, dryRun bool) error {
	return answerOf(deleted, err).print(e, func(x client.DeletedQueues) error {
		switch {
		case x.Sessions == 0:
			return e.done("No offline session matches.")
		case !dryRun:
			return e.done("Deleted %s.", offlineWords(x))
		}
		if err := e.table(queueHead, mapped(x.Fullest, queueRow)); err != nil {
			return err
		}
		return e.done("Would delete %s.", offlineWords(x))
	})
}

func offlineWords(x client.DeletedQueues) string {
	return fmt.Sprintf("the offline sessions that match (%d), with their messages (%d)", x.Sessions, x.Messages)
}
