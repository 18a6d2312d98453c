package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func userClients(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "clients NAME CLIENT...", Hidden: true, Short: "Replace the client ids that %c may stand for in the rules of a user", Args: cobra.MinimumNArgs(2),
		Long: "Each client id belongs to at most one user. A user may connect with another id, but then\n" +
			"gains nothing from rules with %c.",
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, join(org+"/users", a[0]), map[string]any{"clients": a[1:]}, e.printUser)
		},
	}
}
