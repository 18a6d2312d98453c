package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/cluster"
	"github.com/keepmq/keepmq/internal/cluster/health"
)

func (x *clusterCommands) status() *cobra.Command {
	return &cobra.Command{
		Use: "status", Aliases: []string{"show"}, Short: "Show the nodes, the groups and their lag, and what is wrong", Args: args(0, 0),
		RunE: x.connected(func(ctx context.Context, c *cluster.Client, _ []string) error {
			s, err := c.Status(ctx)
			if err != nil {
				return err
			}
			return x.result(s, func() error {
				if err := x.printNodes(s); err != nil {
					return err
				}
				if err := x.printGroups(s); err != nil {
					return err
				}
				return x.printProblems(s)
			})
		}),
	}
}

func (x *clusterCommands) printNodes(s health.Cluster) error {
	var rows [][]string
	for _, n := range s.Nodes {
		leads := cmp.Or(strings.Trim(fmt.Sprint(n.Leads), "[]"), "-")
		row := []string{fmt.Sprint(n.ID), n.Address, n.State, n.Version, leads, fmt.Sprint(n.Clients), bytesOf(float64(n.FreeBytes))}
		if n.Self {
			row[0] += " (this)"
		}
		if n.State == health.Unreachable {
			row = append(row[:3], "-", "-", "-", "-")
		}
		rows = append(rows, row)
	}
	return x.table([]string{"NODE", "ADDRESS", "STATE", "VERSION", "LEADS", "CLIENTS", "FREE DISK"}, rows)
}

func (x *clusterCommands) printGroups(s health.Cluster) error {
	head := []string{"GROUP", "HOLDS", "LEADER", "CHANGES"}
	for _, n := range s.Nodes {
		head = append(head, fmt.Sprint("LAG ON ", n.ID))
	}
	var rows [][]string
	for _, g := range s.Groups {
		row := []string{fmt.Sprint(g.ID), g.Holds(), "none", fmt.Sprint(g.Commit)}
		if g.Leader != 0 {
			row[2] = fmt.Sprint("node ", g.Leader)
		}
		for _, n := range s.Nodes {
			lag := "-"
			if r := g.On(n.ID); r != nil {
				lag = fmt.Sprint(r.Lag)
			}
			row = append(row, lag)
		}
		rows = append(rows, row)
	}
	fmt.Fprintln(x.out)
	return x.table(head, rows)
}

func (x *clusterCommands) printProblems(s health.Cluster) (err error) {
	if len(s.Problems) == 0 {
		_, err = fmt.Fprintln(x.out, "\nThe cluster is healthy.")
	}
	for _, p := range s.Problems {
		grade := "Warning:"
		if p.Outage {
			grade = "Outage:"
		}
		_, err = fmt.Fprintf(x.out, "\n%-8s %s\nTo do:   %s\n", grade, printable(p.What), p.Remedy)
	}
	return err
}
