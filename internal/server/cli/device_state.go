package cli

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/spf13/cobra"
)

func deviceState(e *env) *cobra.Command {
	type seen struct {
		Interface string          `json:"interface"`
		Alias     string          `json:"alias"`
		Name      string          `json:"name"`
		Values    json.RawMessage `json:"values"`
		Changed   time.Time       `json:"changed"`
	}
	var reset string
	c := &cobra.Command{
		Use: "state TYPE ID", Short: "Show a device's state for each logical interface", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			at := join(org+"/devices", a...) + "/states"
			if reset != "" {
				if err := r.call(c.Context(), http.MethodDelete, join(at, reset), nil, nil); err != nil {
					return err
				}
				return e.done("Reset the state of %s %s.", a[0], a[1])
			}
			return showAll(c.Context(), e, r, at, []string{"INTERFACE", "CHANGED", "STATE"}, func(x seen) []string {
				name := x.Alias
				if name == "" {
					name = x.Interface
				}
				return []string{name, x.Changed.Local().Format(time.DateTime), string(x.Values)}
			})
		},
	}
	c.Flags().StringVar(&reset, "reset", "", "reset the state of this logical interface (id or alias)")
	return c
}
