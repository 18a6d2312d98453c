package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"github.com/keepmq/keepmq/internal/cluster"
)

const maxBalanceRate = 10_000

func (x *clusterCommands) balance() *cobra.Command {
	c := &cobra.Command{Use: "balance", Short: "Spread the groups' leaders evenly over the nodes, or with --clients the connections", Args: args(0, 0)}
	clients := c.Flags().Bool("clients", false, "have clients of the fuller nodes connect again, except those that would miss messages")
	perSecond := c.Flags().Int("rate", 50, "with --clients: disconnect at most this many a second")
	c.RunE = x.connected(func(ctx context.Context, node *cluster.Client, _ []string) error {
		if *clients {
			return x.balanceClients(ctx, node, *perSecond)
		}
		moved, err := node.Balance(ctx)
		if err != nil {
			return err
		}
		return x.answer(map[string]any{"moved": moved}, "The cluster is balanced. Groups moved: %d.", moved)
	})
	runFirst(c, func(context.Context, []string) error {
		if c.Flags().Changed("rate") && !*clients {
			return usage(c, "--rate needs --clients")
		}
		if *perSecond < 1 || *perSecond > maxBalanceRate {
			return usage(c, "--rate must be from 1 to %d clients a second, not %d", maxBalanceRate, *perSecond)
		}
		return nil
	})
	return c
}

func (x *clusterCommands) balanceClients(ctx context.Context, node *cluster.Client, perSecond int) error {
	notes := rate.Sometimes{Interval: 5 * time.Second}
	done, err := node.BalanceClients(ctx, perSecond, func(now cluster.ClientBalance) {
		notes.Do(func() { x.note("Balancing, at up to %d a second. %s", perSecond, describeBalance(now)) })
	})
	for _, id := range done.LeftOut {
		x.note("Node %d cannot take clients now, and was left out; see keepmq cluster status.", id)
	}
	if ctx.Err() != nil {
		x.note("Disconnected so far: at least %d.", done.Disconnected)
	}
	if err != nil {
		return err
	}
	if done.Disconnected > 0 {
		x.note("Clients that are still reconnecting are not counted.")
	}
	return x.result(done, func() error {
		_, err := fmt.Fprintln(x.out, "The clients are balanced.", describeBalance(done))
		return err
	})
}

func describeBalance(b cluster.ClientBalance) string {
	var counts []string
	for _, node := range slices.Sorted(maps.Keys(b.Clients)) {
		counts = append(counts, fmt.Sprintf("%d on node %d", b.Clients[node], node))
	}
	return fmt.Sprintf("Disconnected: %d. Connected: %s.", b.Disconnected, strings.Join(counts, ", "))
}
