package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func limitList(e *env) *cobra.Command {
	var of limited
	c := &cobra.Command{
		Use: "list", Short: "List limits and current usage", Args: args(0, 0),
		Long: "List each limit's effective, configured and default value, and its current usage. A device\n" +
			"type's limit is capped by its organisation's.",
		Example: "  keepmq limit list\n  keepmq limit list --type sensor --json\n  keepmq limit list --device sensor:s1",
		RunE: func(c *cobra.Command, _ []string) error {
			r, path, err := e.inLimits(c.Context(), of)
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, path, nil, e.printLimits(func(limit) bool { return true }))
		},
	}
	of.flags(c)
	of.client(c, "show the limits and usage of")
	c.MarkFlagsMutuallyExclusive("type", "all", "device", "app", "user")
	return c
}
