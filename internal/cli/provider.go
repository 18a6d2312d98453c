package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/people"
)

func providerCommand(e *env) *cobra.Command {
	return group("sign-in-provider", "Single sign-on through OpenID Connect",
		providerSet(e), e.creating("a provider", "~/sign-in-providers", providerSet(e)), providerList(e), providerDelete(e))
}

func providerRoles(p client.SignInProvider) string {
	all := mapped(p.Roles, func(g client.GroupRole) string {
		return people.GroupRole{Group: g.Group, Role: g.Role, Groups: g.Groups}.String()
	})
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
		"Scopes", strings.Join(p.Scopes, " "), "Groups in", p.GroupsClaim, "Roles", providerRoles(p),
		"Second factor", strings.Join(p.SecondFactor, ", "), "Memberships hold", itoa(p.Days)+" days after a sign-in")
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
