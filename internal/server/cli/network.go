package cli

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

func networkCommand(e *env) *cobra.Command {
	return group("network", "Network rules: where clients may connect from", networkShow(e), networkSet(e), networkPreview(e))
}

type network struct {
	Mode      string   `json:"mode"`
	Ranges    []string `json:"ranges,omitempty"`
	Countries []string `json:"countries,omitempty"`
}

func (e *env) printNetwork(n network) error {
	about := map[string]string{"off": "from everywhere", "allow": "from these only", "deny": "from everywhere but these"}[n.Mode]
	return e.facts("Clients may connect", about, "Ranges", strings.Join(n.Ranges, " "), "Countries", strings.Join(n.Countries, " "))
}

func networkShow(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "Show the network rules", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, org+"/network", nil, e.printNetwork)
		},
	}
}

func networkSet(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "set off|allow|deny [RANGE|COUNTRY...]", Short: "Replace the network rules", Args: cobra.MinimumNArgs(1),
		Long: "Clients that the new rules forbid are disconnected. The console and the API are not\n" +
			"affected.",
		Example: "  keepmq network set allow 192.0.2.0/24 2001:db8::/32 SE NO\n  keepmq network set off",
		RunE: func(c *cobra.Command, a []string) error {
			n := networkOf(a)
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPut, org+"/network", n, e.printNetwork)
		},
	}
}

// networkOf reads a mode, and then ranges and countries.
func networkOf(a []string) network {
	n := network{Mode: a[0]}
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
	return &cobra.Command{
		Use: "preview off|allow|deny [RANGE|COUNTRY...]", Short: "Count the clients that new network rules would disconnect", Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			type cut struct {
				Connected int64 `json:"connected"`
				Refused   int64 `json:"refused"`
			}
			return one(c.Context(), e, r, http.MethodPost, org+"/network/preview", networkOf(a), func(x cut) error {
				return e.facts("Connected now", strconv.FormatInt(x.Connected, 10), "Would be disconnected", strconv.FormatInt(x.Refused, 10))
			})
		},
	}
}
