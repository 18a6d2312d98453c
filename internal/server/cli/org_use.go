package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func orgUse(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "use ORG", Short: "Make an organisation the default of this computer", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, err := e.remote()
			if err != nil {
				return err
			}
			id, err := r.findOrg(c.Context(), a[0])
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodGet, join("/orgs", id), nil, nil); err != nil {
				return err
			}
			s, err := e.load()
			if err != nil {
				return hint(signInAgain, "sign in before you choose a default")
			}
			s.Org = id
			if err := e.save(s); err != nil {
				return err
			}
			return e.done("Organisation %s is the default now.", id)
		},
	}
}
