package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func appRights(e *env) *cobra.Command {
	var x rights
	c := &cobra.Command{
		Use: "set KEY --role ROLE", Aliases: []string{"rights"}, Short: "Set the role of an API key, limited by your own permissions", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			path := join(org+"/apps", a[0])
			return e.replaceRights(c, r, path, x, func() error {
				return one(c.Context(), e, r, http.MethodPatch, path, map[string]any{"rights": x.in()}, e.printApp)
			})
		},
	}
	x.flags(c, "")
	c.Flags().StringSliceVar(&x.only, "only", nil, "restrict it to this permission, for example device:read; repeatable")
	warnOfEmpty(c, "only")
	_ = c.MarkFlagRequired("role") // it is there
	return c
}
