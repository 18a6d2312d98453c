package cli

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func networkCommand(e *env) *cobra.Command {
	return group("network", "Network rules: where clients may connect from", networkShow(e), networkSet(e), networkPreview(e))
}

func (e *env) printNetwork(n client.Network) error {
	about := map[string]string{"off": "from everywhere", "allow": "from these only", "deny": "from everywhere but these"}[n.Mode]
	return e.facts("Clients may connect", about, "Ranges", strings.Join(n.Ranges, " "), "Countries", strings.Join(n.Countries, " "))
}

func networkShow(e *env) *cobra.Command {
	c := newCommand("show", "Show the network rules", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.api().GetNetwork(ctx, r.org)).print(e, e.printNetwork)
	})
}

func networkSet(e *env) *cobra.Command {
	c := newCommand("set off|allow|deny [RANGE|COUNTRY...]", "Replace the network rules", cobra.MinimumNArgs(1))
	c.Long = "Clients that the new rules forbid are disconnected. The console and the API are not\n" +
		"affected."
	c.Example = "  keepmq network set allow 192.0.2.0/24 2001:db8::/32 SE NO\n  keepmq network set off"
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(r.api().PutNetwork(ctx, r.org, networkOf(a))).print(e, e.printNetwork)
	})
}

// networkOf reads a mode, and then ranges and countries.
func networkOf(a []string) client.Network {
	n := client.Network{Mode: a[0]}
	for _, s := range a[1:] {
		if len(s) == 2 {
			n.Countries = append(n.Countries, strings.ToUpper(s))
		} else {
			n.Ranges = append(n.Ranges, s)
		}
	}
	return n
}

func networkPreview(e *env) *cobra.Command {
	c := newCommand("preview off|allow|deny [RANGE|COUNTRY...]",
		"Count the clients that new network rules would disconnect", cobra.MinimumNArgs(1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(r.api().PreviewNetwork(ctx, r.org, networkOf(a))).print(e, func(x client.NetworkCut) error {
			return e.facts("Connected now", strconv.FormatInt(x.Connected, 10), "Would be disconnected", strconv.FormatInt(x.Refused, 10))
		})
	})
}
