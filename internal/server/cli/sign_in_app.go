package cli

import (
	"net/http"
	"strings"

	"github.com/spf13/cobra"
)

func signInAppCommand(e *env) *cobra.Command {
	return group("sign-in-app", "OAuth applications that act on behalf of people", signInAppSet(e), signInAppList(e), signInAppDelete(e))
}

type signInApp struct {
	ID          string   `json:"id"`
	ClientID    string   `json:"client_id"`
	Name        string   `json:"name"`
	Redirects   []string `json:"redirects"`
	Permissions []string `json:"permissions"`
	Disabled    bool     `json:"disabled"`
}

func (x signInApp) state() string {
	if x.Disabled {
		return "disabled"
	}
	return "in use"
}

func signInAppSet(e *env) *cobra.Command {
	var name string
	var redirects, permissions []string
	var disabled bool
	c := &cobra.Command{
		Use: "set ID --redirect URL --may PERMISSION", SuggestFor: []string{"create"}, Short: "Create or replace an OAuth application", Args: args(1, 1),
		Long: "The application sends people to the server's /authorize (OAuth 2.1, authorization code with PKCE),\n" +
			"where they approve its access. The metadata at\n" +
			"/.well-known/oauth-authorization-server and its client id are all it needs. It has no secret.",
		Example: "  keepmq sign-in-app set dashboard --name 'Plant dashboard' --redirect https://plant.example.com/callback \\\n" +
			"    --may device:read,event:receive",
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			in := map[string]any{"name": name, "redirects": redirects, "permissions": permissions, "disabled": disabled}
			return one(c.Context(), e, r, http.MethodPut, join(org+"/sign-in-apps", a[0]), in, func(x signInApp) error {
				return e.facts("Application", x.ID, "Client id", x.ClientID, "Name", x.Name, "State", x.state(), "Sent back to", strings.Join(x.Redirects, ", "),
					"May", strings.Join(x.Permissions, ", "))
			})
		},
	}
	f := c.Flags()
	f.StringVar(&name, "name", "", "the name shown to people who approve it")
	f.StringArrayVar(&redirects, "redirect", nil, "an allowed redirect URI; repeatable")
	f.StringSliceVar(&permissions, "may", nil, "the permissions that it may request, as in role show")
	f.BoolVar(&disabled, "disabled", false, "disable the application and revoke its tokens")
	return c
}

func signInAppList(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List OAuth applications", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodGet, org+"/sign-in-apps", nil, func(l list[signInApp]) error {
				rows := make([][]string, 0, len(l.Items))
				for _, x := range l.Items {
					rows = append(rows, []string{x.ID, x.ClientID, x.state(), strings.Join(x.Permissions, " ")})
				}
				return e.table([]string{"APPLICATION", "CLIENT ID", "STATE", "MAY"}, rows)
			})
		},
	}
}

func signInAppDelete(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "delete ID", Short: "Delete an OAuth application and revoke its tokens", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			if err := r.call(c.Context(), http.MethodDelete, join(org+"/sign-in-apps", a[0]), nil, nil); err != nil {
				return err
			}
			return e.done("Application %s is deleted.", a[0])
		},
	}
}
