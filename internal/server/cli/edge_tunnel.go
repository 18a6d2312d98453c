package cli

import (
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func tunnelCommand(e *env) *cobra.Command {
	return group("tunnel", "See, approve and close tunnels", tunnelList(e), tunnelPolicy(e),
		tunnelAction(e, "approve", "Consent to a tunnel", http.MethodPost, "/approve"),
		alias("deny", tunnelAction(e, "close", "Close a tunnel, or deny a request", http.MethodDelete, "")))
}

func tunnelList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List current and recent tunnels", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			head := []string{"ID", "DEVICE", "TARGET", "BY", "REASON", "ENDS", "STATE"}
			return showAll(c.Context(), e, r, org+"/tunnels", head, func(t client.Tunnel) []string {
				return []string{t.ID, t.Device, t.Target, t.Requester, t.Reason, day(t.Ends), strings.TrimSuffix(t.State+": "+t.Ending, ": ")}
			})
		},
	}
}

func tunnelAction(e *env, verb, short, method, suffix string) *cobra.Command {
	return &cobra.Command{
		Use: verb + " ID", Short: short, Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err == nil {
				err = r.call(c.Context(), method, join(org+"/tunnels", a[0])+suffix, nil, nil)
			}
			if err != nil {
				return err
			}
			return e.done("Tunnel %s is %sd.", a[0], verb)
		},
	}
}

func tunnelPolicy(e *env) *cobra.Command {
	var consent bool
	var most seconds
	c := &cobra.Command{
		Use: "policy", Short: "Show or set the organisation's rules for tunnels", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			var p client.TunnelPolicy
			r, org, err := e.inOrg(c.Context())
			if err == nil {
				err = r.call(c.Context(), http.MethodGet, org+"/tunnel-policy", nil, &p)
			}
			if err != nil {
				return err
			}
			method, in := http.MethodGet, any(nil)
			if c.Flags().Changed("consent") {
				method, in, p.Consent = http.MethodPut, &p, consent
			}
			if c.Flags().Changed("max") {
				method, in, p.MaxSeconds = http.MethodPut, &p, int64(most)
			}
			return one(c.Context(), e, r, method, org+"/tunnel-policy", in, func(p client.TunnelPolicy) error {
				limit := time.Duration(p.MaxSeconds) * time.Second
				return e.facts("Consent", map[bool]string{true: "required", false: "not required"}[p.Consent], "Time limit", limit.String())
			})
		},
	}
	c.Flags().BoolVar(&consent, "consent", false, "require an owner's consent for each tunnel; --consent=false turns that off")
	c.Flags().Var(&most, "max", "the longest life of a tunnel, up to 12h")
	return c
}
