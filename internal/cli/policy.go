package cli

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func policyCommand(e *env) *cobra.Command {
	return group("policy", "Connection policies: token, certificate, both or either",
		policyShow(e), policySet(e, false), policySet(e, true), policyDevices(e), policyReport(e))
}

func (e *env) printPolicies(p client.Policies) error {
	rows := [][]string{{"(all others)", valueOf(p.Default)}}
	for _, typ := range slices.Sorted(maps.Keys(p.Types)) {
		rows = append(rows, []string{typ, p.Types[typ]})
	}
	return e.table([]string{"TYPE", "POLICY"}, rows)
}

func policyShow(e *env) *cobra.Command {
	c := newCommand("show", "Show the policies", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.api().GetPolicies(ctx, r.org)).print(e, e.printPolicies)
	})
}

func policySet(e *env, preview bool) *cobra.Command {
	var typ string
	c := newCommand("set either|token|certificate|both|default",
		"Change the policy of the organisation, or of a device type", args(1, 1))
	c.Long = "Devices that do not meet it are disconnected, so run keepmq policy preview first.\n" +
		"default, with --type: the type has the policy of the organisation."
	if preview {
		c.Use, c.Short, c.Long = "preview either|token|certificate|both|default", "Count the devices that could not connect under a policy", ""
	}
	c.Flags().StringVar(&typ, "type", "", "of this device type, instead of the organisation")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		in := client.Policies{Default: new(a[0])}
		if typ != "" {
			policy := a[0]
			if policy == "default" {
				policy = ""
			}
			in = client.Policies{Types: map[string]string{typ: policy}}
		}
		if !preview {
			return answerOf(r.api().UpdatePolicies(ctx, r.org, in)).print(e, e.printPolicies)
		}
		head := []string{"TYPE", "POLICY", "DEVICES", "COULD NOT CONNECT"}
		return listOf(r.api().PreviewCompliance(ctx, r.org, in)).printTable(e, head, func(x client.Compliance) []string {
			return []string{x.Type, x.Policy, itoa(x.Devices), itoa(x.Without)}
		})
	})
}

func policyDevices(e *env) *cobra.Command {
	head := []string{"TYPE", "ID"}
	return pagedCommand(e, "devices", "List the devices that do not meet their policy", op.ListNonCompliant, head, deviceRow)
}

func policyReport(e *env) *cobra.Command {
	var since, until string
	c := newCommand("report", "Count the connects that policies and network rules refused, for each device type", args(0, 0))
	c.Long = "Count the connections that policies and network rules refused, by device type. Only\n" +
		"authenticated clients count. Counts are hourly and kept for 90 days."
	c.Example = "  keepmq policy report --since 30d\n  keepmq policy report --since 2026-01-01 --until 2026-02-01 --json"
	c.Flags().StringVar(&since, "since", "7d", "a time, a date, or how long ago such as 36h or 7d")
	c.Flags().StringVar(&until, "until", "", "a time, a date, or how long ago")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		from, to, err := parsePeriod(c, since, until, time.Now())
		if err != nil {
			return err
		}
		q := client.CountRefusedConnectsQuery{From: from.UTC(), Until: to.UTC()}
		return answerOf(r.api().CountRefusedConnects(ctx, r.org, q)).print(e, func(v client.ComplianceReport) error {
			rows := make([][]string, 0, len(v.Items)+1)
			for _, x := range append(v.Items, client.RefusedConnects{Type: "(in total)", Policy: v.Policy, Network: v.Network}) {
				rows = append(rows, []string{first(x.Type, "(no device)"), itoa(x.Policy), itoa(x.Network)})
			}
			return e.table([]string{"TYPE", "BY POLICY", "BY NETWORK"}, rows)
		})
	})
}
