package cli

import (
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"
)

func policyReport(e *env) *cobra.Command {
	var since, until string
	c := &cobra.Command{
		Use: "report", Short: "Count the connects that policies and network rules refused, for each device type", Args: args(0, 0),
		Long: "Count the connections that policies and network rules refused, by device type. Only\n" +
			"authenticated clients count. Counts are hourly and kept for 90 days.",
		Example: "  keepmq policy report --since 30d\n  keepmq policy report --since 2026-01-01 --until 2026-02-01 --json",
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			q := url.Values{}
			for _, t := range []struct{ flag, name, value string }{{"--since", "from", since}, {"--until", "until", until}} {
				if t.value == "" {
					continue
				}
				at, err := parseTime(t.value, time.Now())
				if err != nil {
					return usage(c, "%s: %v", t.flag, err)
				}
				q.Set(t.name, at.UTC().Format(time.RFC3339Nano))
			}
			type refused struct {
				Type            string
				Policy, Network int64
			}
			return one(c.Context(), e, r, http.MethodGet, org+"/compliance/refusals?"+q.Encode(), nil, func(v struct {
				Policy, Network int64
				Items           []refused
			}) error {
				rows := make([][]string, 0, len(v.Items)+1)
				for _, x := range append(v.Items, refused{"(in total)", v.Policy, v.Network}) {
					rows = append(rows, []string{first(x.Type, "(no device)"), itoa(x.Policy), itoa(x.Network)})
				}
				return e.table([]string{"TYPE", "BY POLICY", "BY NETWORK"}, rows)
			})
		},
	}
	c.Flags().StringVar(&since, "since", "7d", "a time, a date, or how long ago such as 36h or 7d")
	c.Flags().StringVar(&until, "until", "", "a time, a date, or how long ago")
	return c
}
