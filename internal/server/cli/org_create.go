package cli

import (
	"net/http"

	"github.com/spf13/cobra"
)

func orgCreate(e *env) *cobra.Command {
	in := struct {
		ID      string       `json:"id,omitempty"`
		Name    string       `json:"name"`
		Profile string       `json:"profile"`
		Home    *homeOptions `json:"home,omitempty"`
	}{}
	var home homeOptions
	c := &cobra.Command{
		Use: "create NAME", Short: "Create an organisation", Args: args(1, 1),
		Example: "  keepmq org create \"North plant\"\n  keepmq org create --profile plain \"MQTT users\"\n  keepmq org create --profile home \"Our house\"",
		RunE: func(c *cobra.Command, a []string) error {
			in.Name = a[0]
			if home != (homeOptions{}) {
				in.Home = &home
			}
			r, err := e.remote()
			if err != nil {
				return err
			}
			e.keepDefaultOrg(c.Context(), r)
			return one(c.Context(), e, r, http.MethodPost, "/orgs", in, func(o organisation) error {
				if err := e.printOrg(o); err != nil || o.Profile != "iot-2" {
					return err
				}
				e.note("Its clients have the limits of Watson's Standard plan, such as ten messages a second from a device.")
				e.note("List them: keepmq limit list --all devices --org %s; use the server's limits instead: keepmq limit preset installation --org %s", o.ID, o.ID)
				return nil
			})
		},
	}
	c.Flags().StringVar(&in.ID, "id", "", "six lower-case letters or digits (default: generated)")
	c.Flags().StringVar(&in.Profile, "profile", "iot-2", "its topics: iot-2 for devices and applications, plain for MQTT users with rules, home for those with a role")
	c.Flags().BoolVar(&home.Anonymous, "anonymous", false, "in a home: anonymous clients may subscribe")
	c.Flags().BoolVar(&home.Prefix, "prefix", false, "in a home: every topic begins with the organisation's id and a slash")
	c.Flags().BoolVar(&home.V0, "v0", false, "in a home: the topics of Hemtjänst version 0 too")
	return c
}
