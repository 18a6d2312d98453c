package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/cluster"
)

func (x *clusterCommands) drillStandby() *cobra.Command {
	return &cobra.Command{
		Use: "drill REGION", Short: "Check that the standby could take over, without disturbing the primary", Args: args(1, 1),
		Long: "A node of the standby opens copies of its region's data with its own master key and configuration, reads everything,\n" +
			"and deletes the copies. Replication goes on meanwhile. To check a certain node of the standby, run this there.",
		RunE: x.connected(func(ctx context.Context, c *cluster.Client, a []string) error {
			if !x.json {
				x.note("Reading all data in %s...", a[0])
			}
			found, err := c.Drill(ctx, a[0])
			if err != nil {
				return err
			}
			return x.result(found, func() error { return x.printDrill(found) })
		}),
	}
}

func (x *clusterCommands) printDrill(found cluster.DrillReport) error {
	err := x.facts(
		"Drill passed", fmt.Sprintf("%s, on node %d", found.Region, found.Node),
		"Organisations", fmt.Sprint(found.Orgs),
		"Devices", fmt.Sprint(found.Devices),
		"Audit entries", fmt.Sprint(found.Audit),
		"Queued messages", fmt.Sprint(found.Queued),
		"Retained messages", fmt.Sprint(found.Retained),
		"Readings", fmt.Sprint(found.Readings),
		"Artifact files", fmt.Sprint(found.Files),
		"Registry complete to", toTheSecond(found.Control),
		"Messages complete to", toTheSecond(found.Messages),
		"History complete to", toTheSecond(found.History),
	)
	x.printLines("Not checked:", found.Notes)
	return err
}

func toTheSecond(t time.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return t.UTC().Format(time.DateTime) + " UTC"
}
