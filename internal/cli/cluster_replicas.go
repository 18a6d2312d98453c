package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/duration"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

func (x *clusterCommands) set() *cobra.Command {
	var change cluster.Settings
	c := &cobra.Command{Use: "set", Short: "Set the number of replicas, and when those of an absent node are replaced", Args: args(0, 0)}
	c.RunE = x.connected(func(ctx context.Context, client *cluster.Client, _ []string) error {
		given := cluster.Settings{Replicas: cluster.DefaultReplicas, ReplaceAfter: cluster.DefaultReplaceAfter}
		if c.Flags().Changed("replicas") {
			given.Replicas = change.Replicas
		}
		if c.Flags().Changed("replace-after") {
			given.ReplaceAfter = change.ReplaceAfter
		}
		if err := given.Check(); err != nil {
			return &usageError{message: err.Error()}
		}
		if change == (cluster.Settings{}) {
			return &usageError{message: "give --replicas or --replace-after"}
		}
		now, err := client.Set(ctx, change)
		if err != nil {
			return err
		}
		return x.answer(map[string]any{"replicas": now.Replicas, "replace_after_seconds": int64(now.ReplaceAfter / time.Second)},
			"%s", describeSettings(now))
	})
	c.Flags().IntVar(&change.Replicas, "replicas", 0, "replicas of each group: 3 survive the loss of one node, and 5 of two")
	c.Flags().Var(duration.NewFlag(&change.ReplaceAfter, 0), "replace-after", "how long a storing node may be away before others take its groups, such as 10m")
	return c
}

func describeSettings(s cluster.Settings) string {
	return fmt.Sprintf("Groups get %d replicas, if there are as many nodes. Those of a node that is away for %v move to spare nodes.", s.Replicas, s.ReplaceAfter)
}

func (x *clusterCommands) verify() *cobra.Command {
	return &cobra.Command{
		Use: "verify", Short: "Compare the checksums of all replicas now, and replace those that differ", Args: args(0, 0),
		RunE: x.connected(func(ctx context.Context, c *cluster.Client, _ []string) error {
			s, err := c.Status(ctx)
			if err != nil {
				return err
			}
			results, rows := make([]cluster.Verification, len(s.Groups)), make([][]string, len(s.Groups))
			for n, g := range slices.Backward(s.Groups) { // control last, since its repair may change the leader
				v := cluster.Verification{Group: n, Unchecked: g.Nodes}
				if g.Leader != 0 {
					if v, err = c.Verify(ctx, n); err != nil {
						return err
					}
				}
				results[n] = v
				rows[n] = []string{fmt.Sprint(n), g.Holds(), numberList(v.Equal), numberList(v.Damaged), numberList(v.Disputed), numberList(v.Unchecked)}
			}
			err = x.result(results, func() error {
				return x.table([]string{"GROUP", "HOLDS", "EQUAL ON", "DAMAGED ON", "DISPUTED ON", "NOT CHECKED ON"}, rows)
			})
			switch {
			case err != nil:
				return err
			case slices.ContainsFunc(results, func(v cluster.Verification) bool { return len(v.Damaged)+len(v.Disputed) > 0 }):
				return errs.E(errs.Conflict, "some replicas differ; damaged ones are replaced, so see keepmq cluster status and verify again")
			case slices.ContainsFunc(results, func(v cluster.Verification) bool { return !v.OK() }):
				return errs.E(errs.Conflict, "no difference was found, but some replicas are down, behind or new; verify again later")
			}
			return nil
		}),
	}
}

// numberList writes the numbers of nodes or groups for a table.
func numberList[T int | uint64](numbers []T) string {
	return cmp.Or(strings.Trim(fmt.Sprint(numbers), "[]"), "-")
}

func (x *clusterCommands) recoverWithout(ctx context.Context, c *cluster.Client, lost []string) error {
	groups, err := c.RecoverWithout(ctx, lost)
	if err != nil {
		return err
	}
	next := "Now run"
	if slices.Contains(groups, cluster.Control) {
		next = "Check your latest revocations, and run"
	}
	return x.answer(map[string]any{"recovered": true, "groups": groups},
		"The lost nodes are removed. These groups go on from one replica, and may lack their last changes: %s.\n%s: keepmq key rotate",
		health.List(groups), next)
}
