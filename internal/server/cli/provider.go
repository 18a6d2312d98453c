package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func providerCommand(e *env) *cobra.Command {
	return group("sign-in-provider", "Single sign-on through OpenID Connect",
		providerSet(e), e.creating("a provider", "~/sign-in-providers", providerSet(e)), providerList(e),
		actionCommand(e, "delete NAME", "Delete a provider; sessions and memberships that came from it end",
			op.DeleteSignInProvider, "Provider %s is deleted."))
}

func providerRoles(p client.SignInProvider) string {
	all := mapped(p.Roles, func(g client.GroupRole) string { return g.Group + "=" + g.Role })
	return strings.Join(all, ", ")
}

func useState(disabled bool) string {
	if disabled {
		return "disabled"
	}
	return "in use"
}

func (e *env) printProvider(p client.SignInProvider) error {
	return e.facts("Provider", p.Name, "State", useState(p.Disabled), "Issuer", p.Issuer, "Client", p.ClientID,
		"Groups in", p.GroupsClaim, "Roles", providerRoles(p),
		"Second factor", strings.Join(p.SecondFactor, ", "), "Memberships hold", itoa(p.Days)+" days after a sign-in")
}

func providerSet(e *env) *cobra.Command {
	var in client.SignInSettings
	var roles []string
	var withSecret, stdinSecret bool
	c := newCommand("set NAME --issuer URL --client-id ID --role GROUP=ROLE", "Create or replace a provider", args(1, 1))
	c.Long = "Register KeepMQ there with the redirect URI https://HOST/sign-in/callback, where HOST is as people type it,\n" +
		"with the port. People sign in at https://HOST/sign-in/organisation?org=ORG. If a person is in several\n" +
		"groups, the first matching --role applies. The client's secret is asked for with --secret, or read from standard\n" +
		"input with --secret-stdin; without either, the current secret stays."
	c.Example = "  keepmq sign-in-provider set corp --issuer https://id.example.com --client-id keepmq --secret \\\n" +
		"    --scope profile --role fleet-admins=manager --role engineers=member --second-factor mfa"
	f := c.Flags()
	f.StringVar(&in.Issuer, "issuer", "", "its URL")
	f.StringVar(&in.ClientID, "client-id", "", "KeepMQ's client id at the provider")
	f.BoolVar(&withSecret, "secret", false, "ask for the client's secret")
	f.BoolVar(&stdinSecret, "secret-stdin", false, "read the client's secret from standard input")
	f.StringSliceVar(&in.Scopes, "scope", nil, "a scope to request besides openid; repeatable")
	f.StringVar(&in.GroupsClaim, "groups-claim", "", "the claim that lists groups (default: groups)")
	f.StringArrayVar(&roles, "role", nil, "map a group to a role; repeatable")
	f.StringSliceVar(&in.SecondFactor, "second-factor", nil, "the amr or acr values that count as a second factor")
	f.Int64Var(&in.Days, "days", 30, "how long a membership stays valid after a sign-in")
	f.BoolVar(&in.Disabled, "disabled", false, "disable the provider")
	return withRun(c, func(ctx context.Context, a []string) error {
		for _, s := range roles {
			i := strings.LastIndexByte(s, '=')
			if i < 0 {
				return hint("write it as --role engineers=member", "--role %q is not GROUP=ROLE", s)
			}
			in.Roles = append(in.Roles, client.GroupRole{Group: s[:i], Role: s[i+1:]})
		}
		in.Scopes, in.SecondFactor = unlessEmpty(in.Scopes), unlessEmpty(in.SecondFactor)
		if withSecret || stdinSecret {
			s, err := e.secret(stdinSecret, "KEEPMQ_CLIENT_SECRET", "client secret")
			if err != nil {
				return err
			}
			in.Secret = s.Reveal()
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		return answerOf(r.apiWith(explicit{"days": 0}).PutSignInProvider(ctx, r.org, a[0], in)).print(e, e.printProvider)
	})
}

func providerList(e *env) *cobra.Command {
	c := newCommand("list", "List the providers", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		head := []string{"PROVIDER", "STATE", "ISSUER", "ROLES"}
		return listOf(r.api().ListSignInProviders(ctx, r.org)).printTable(e, head, func(p client.SignInProvider) []string {
			return []string{p.Name, useState(p.Disabled), p.Issuer, providerRoles(p)}
		})
	})
}
