package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func orgDelete(e *env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "delete ORG", Short: "Delete an organisation and shred everything it has", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, path, id, err := e.namedOrg(c.Context(), a)
			if err != nil {
				return err
			}
			if err := e.sure(yes, "organisation "+id+" with its devices, keys and messages"); err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, path, nil, nil); err != nil {
				return err
			}
			if s, err := e.load(); err == nil && s.Server == r.server && s.Org == id {
				s.Org = ""
				if err := e.save(s); err != nil {
					e.note("It is still saved as the default: %v", err)
				}
			}
			return e.done("Deleted organisation %s.", id)
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}
