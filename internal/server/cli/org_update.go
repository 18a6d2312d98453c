package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func orgSet(e *env) *cobra.Command {
	var name string
	var factor bool
	c := &cobra.Command{
		Use: "set [ORG]", Short: "Rename an organisation, or require a second factor", Args: args(0, 1),
		RunE: func(c *cobra.Command, a []string) error {
			change := map[string]any{}
			if c.Flags().Changed("name") {
				change["name"] = name
			}
			if c.Flags().Changed("second-factor") {
				change["second_factor"] = factor
			}
			if len(change) == 0 {
				return usage(c, "give --name or --second-factor")
			}
			r, path, _, err := e.namedOrg(c.Context(), a)
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, path, change, e.printOrg)
		},
	}
	c.Flags().StringVar(&name, "name", "", "the new name")
	c.Flags().BoolVar(&factor, "second-factor", false, "require a second factor of every member; =false makes it optional")
	return c
}

func orgRename(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "rename ORG NAME", Hidden: true, Short: "Rename an organisation", Args: args(2, 2),
		RunE: func(c *cobra.Command, a []string) error {
			r, path, _, err := e.namedOrg(c.Context(), a)
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, path, map[string]string{"name": a[1]}, e.printOrg)
		},
	}
}

func orgDisable(e *env, off bool) *cobra.Command {
	c := &cobra.Command{
		Use: "disable ORG", Short: "Close every connection of an organisation and refuse new ones", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, path, _, err := e.namedOrg(c.Context(), a)
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, path, map[string]bool{"disabled": off}, e.printOrg)
		},
	}
	if !off {
		c.Use, c.Short = "enable ORG", "Let an organisation connect again"
	}
	return c
}

func orgSecondFactor(e *env) *cobra.Command {
	var off bool
	c := &cobra.Command{
		Use: "second-factor ORG", Hidden: true, Short: "Require a second factor of every member", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, path, _, err := e.namedOrg(c.Context(), a)
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPatch, path, map[string]bool{"second_factor": !off}, e.printOrg)
		},
	}
	c.Flags().BoolVar(&off, "off", false, "make the second factor optional")
	return c
}
