package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

func partitionFlags(c *cobra.Command, count *int64, key *string) {
	c.Flags().Int64Var(count, "partitions", 0, "divide its messages among so many partitions, up to 64; this cannot be lowered later")
	c.Flags().StringVar(key, "partition-by", "", "with own topics: the topic levels that decide the partition, as in 'site/{key}/#'")
}

// checkPartitions refuses a --partitions that no organisation can have.
func checkPartitions(c *cobra.Command, count int64) error {
	if c.Flags().Changed("partitions") && (count < 1 || count > engine.MaxPartitions) {
		return usage(c, "--partitions must be from 1 to %d, not %d", engine.MaxPartitions, count)
	}
	return nil
}

// repartition announces the pause, makes a change that includes partitions, and waits for its end.
func (e *env) repartition(ctx context.Context, r *remote, change client.OrgChange, yes bool) (client.Org, error) {
	now, err := r.api().GetPartitions(ctx, r.org)
	if err != nil {
		return client.Org{}, err
	}
	o, err := r.api().GetOrg(ctx, r.org)
	if err != nil {
		return o, err
	}
	newKey := change.PartitionBy != nil && *change.PartitionBy != o.PartitionBy
	differs := newKey || change.Partitions != nil && *change.Partitions > now.Partitions
	if differs && !o.Hemtjanst { // the server refuses a home
		if !newKey && *change.Partitions <= now.OnlineUpTo {
			e.note("The organisation's clients stay connected. Their messages wait for a few seconds.")
		} else {
			e.note("A change disconnects the organisation's clients for an estimated %d seconds. Sessions and messages are kept.", now.PauseSeconds)
		}
		if e.asks(yes) {
			if err := e.agreed("Partitions cannot be removed later. Go on?", "nothing was changed"); err != nil {
				return client.Org{}, err
			}
		}
	}
	o, err = r.api().UpdateOrg(ctx, r.org, change)
	if err != nil {
		return o, err
	}
	return o, e.awaitPartitions(ctx, r, r.org)
}

// awaitPartitions waits until a change is complete, and says if the server cannot use all partitions.
func (e *env) awaitPartitions(ctx context.Context, r *remote, org string) error {
	problem := ""
	for {
		now, err := r.api().GetPartitions(ctx, org)
		switch {
		case err != nil:
			return fmt.Errorf("the change is stored and goes on, but its end is not known: %w", err)
		case !now.Changing && now.Partitions > 1 && now.Groups == 0:
			e.note("A single server holds all partitions. They spread out when it becomes a cluster.")
		case !now.Changing && now.Partitions > max(now.Groups, 1):
			e.note("The cluster has %d message groups, so at most as many nodes lead the %d partitions.", now.Groups, now.Partitions)
		case now.Problem != problem && now.Problem != "":
			e.note("The server keeps trying, even if you stop this command: %s", printable(now.Problem))
		}
		problem = now.Problem
		if !now.Changing || !sleep.For(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// noteRepartition tells an administrator of a change that is not complete.
func (e *env) noteRepartition(ctx context.Context, r *remote, o client.Org) {
	if o.Partitions <= 1 {
		return
	}
	now, err := r.api().GetPartitions(ctx, o.ID)
	if err != nil || !now.Changing { // only administrators may ask
		return
	}
	if now.Paused {
		e.note("The organisation is paused while its partitions change. Clients cannot connect.")
	} else {
		e.note("A change of its partitions is being prepared.")
	}
	if now.Problem != "" {
		e.note("The server keeps trying: %s", printable(now.Problem))
	}
}
