package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

type alertChoice struct {
	Org      string `json:"org"`
	Severity string `json:"severity"`
	Often    string `json:"often"`
	Warning  string `json:"warning"`
}

func meAlerts(e *env) *cobra.Command {
	var severity, often string
	c := &cobra.Command{
		Use: "alerts", Short: "Show or set which alerts you get by e-mail", Args: args(0, 0),
		Long: "Without --often it shows what you chose for each of your organisations. Security notices about your own account are\n" +
			"always sent.",
		RunE: func(c *cobra.Command, _ []string) error {
			if often == "" {
				if c.Flags().Changed("severity") {
					return usage(c, "--often is needed, too")
				}
				r, err := e.remote()
				if err != nil {
					return err
				}
				return showAll(c.Context(), e, r, "/me/alerts", []string{"ORGANISATION", "OFTEN", "FROM SEVERITY"}, func(x alertChoice) []string {
					if x.Warning != "" && x.Often != "never" {
						e.note("%s: %s", x.Org, x.Warning)
					}
					return []string{x.Org, x.Often, x.Severity}
				})
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPut, "/me/alerts"+org[len("/orgs"):], map[string]string{"severity": severity, "often": often}, func(x alertChoice) error {
				if x.Warning != "" {
					e.note("Warning: %s.", x.Warning)
				}
				return e.facts("Organisation", x.Org, "Often", x.Often, "From severity", x.Severity)
			})
		},
	}
	c.Flags().StringVar(&often, "often", "", "never, now (each at once) or daily (together)")
	c.Flags().StringVar(&severity, "severity", "medium", "minimum severity: low, medium or high")
	return c
}
