package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func signInAppCommand(e *env) *cobra.Command {
	return group("sign-in-app", "OAuth applications that act on behalf of people",
		signInAppSet(e), e.creating("an OAuth application", "~/sign-in-apps", signInAppSet(e)), signInAppList(e),
		actionCommand(e, "delete ID", "Delete an OAuth application and revoke its tokens", op.DeleteSignInApp, "Application %s is deleted."))
}

func signInAppSet(e *env) *cobra.Command {
	var in client.SignInAppSettings
	c := newCommand("set ID --redirect URL --may PERMISSION", "Create or replace an OAuth application", args(1, 1))
	c.Long = "The application sends people to the server's /authorize (OAuth 2.1, authorization code with PKCE),\n" +
		"where they approve its access. The metadata at\n" +
		"/.well-known/oauth-authorization-server and its client id are all it needs. It has no secret."
	c.Example = "  keepmq sign-in-app set dashboard --name 'Plant dashboard' --redirect https://plant.example.com/callback \\\n" +
		"    --may device:read,event:receive"
	f := c.Flags()
	f.StringVar(&in.Name, "name", "", "the name shown to people who approve it")
	f.StringArrayVar(&in.Redirects, "redirect", nil, "an allowed redirect URI; repeatable")
	f.StringSliceVar(&in.Permissions, "may", nil, "the permissions that it may request, as in role show")
	f.BoolVar(&in.Disabled, "disabled", false, "disable the application and revoke its tokens")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(r.api().PutSignInApp(ctx, r.org, a[0], in)).print(e, func(x client.SignInApp) error {
			return e.facts("Application", x.ID, "Client id", x.ClientID, "Name", x.Name, "State", useState(x.Disabled),
				"Sent back to", strings.Join(x.Redirects, ", "), "May", strings.Join(x.Permissions, ", "))
		})
	})
}

func signInAppList(e *env) *cobra.Command {
	c := newCommand("list", "List OAuth applications", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		head := []string{"APPLICATION", "CLIENT ID", "STATE", "MAY"}
		return listOf(r.api().ListSignInApps(ctx, r.org)).printTable(e, head, func(x client.SignInApp) []string {
			return []string{x.ID, x.ClientID, useState(x.Disabled), strings.Join(x.Permissions, " ")}
		})
	})
}
