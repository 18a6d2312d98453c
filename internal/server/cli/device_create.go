package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func deviceCreate(e *env) *cobra.Command {
	in := struct {
		Type      string `json:"type"`
		ID        string `json:"id"`
		Gateway   string `json:"gateway,omitempty"`
		Registers bool   `json:"registers,omitempty"`

		KeepHistory bool `json:"keep_history,omitempty"`
	}{}
	c := &cobra.Command{
		Use: "create TYPE ID", Short: "Create a device and print its token once", Args: args(2, 2),
		Example: "  keepmq type create sensor\n  keepmq device create sensor hall-1",
		RunE: func(c *cobra.Command, a []string) error {
			in.Type, in.ID = a[0], a[1]
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, org+"/devices", in, func(d device) error {
				if err := e.printDevice(d); err != nil {
					return err
				}
				e.note("The token is shown only once; the server keeps only its hash.")
				return e.printPublishLine(r, d)
			})
		},
	}
	c.Flags().StringVar(&in.Gateway, "gateway", "", "the gateway it is attached to, as TYPE:ID")
	c.Flags().BoolVar(&in.Registers, "registers", false, "let a gateway register devices by publishing or subscribing for them")
	c.Flags().BoolVar(&in.KeepHistory, "keep-history", false, "take over the history and alarms of the deleted device with this id")
	return c
}
