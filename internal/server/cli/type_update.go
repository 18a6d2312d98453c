package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

const certificateHours = "how long its devices' certificates are valid, 1 to 2160; 0: 24 hours"

func typeUpdate(e *env) *cobra.Command {
	var in struct {
		Hours int `json:"certificate_hours"`
	}
	c := &cobra.Command{
		Use: "set ID", Aliases: []string{"update"}, Short: "Set the certificate lifetime of a device type", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, join(org+"/types", a[0]), in, e.printType)
		},
	}
	c.Flags().IntVar(&in.Hours, "certificate-hours", 0, certificateHours)
	_ = c.MarkFlagRequired("certificate-hours") // it fails only for a flag that is not there
	return c
}
