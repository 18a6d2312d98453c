package cli

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func teamCommand(e *env) *cobra.Command {
	return group("team", "Teams: members who share a role",
		teamList(e), teamShow(e), teamSet(e), e.creating("a team", "~/teams", teamSet(e)), teamChange(e, "add", "Add members to a team"),
		teamChange(e, "remove", "Remove members from a team"),
		deleteCommand(e, "delete NAME", "Delete a team; its members stay in the organisation", op.DeleteTeam, "team"))
}

func (e *env) printTeam(t client.Team) error {
	return e.facts("Team", t.ID, "Description", t.Description, "Role", t.Role, "Devices", inGroups(t.Limited, t.Groups))
}

func teamList(e *env) *cobra.Command {
	head := []string{"TEAM", "ROLE", "DESCRIPTION"}
	return listCommand(e, "list", "List teams", op.ListTeams, head, func(t client.Team) []string {
		return []string{t.ID, t.Role, t.Description}
	})
}

var teamHead = []string{"PERSON", "NAME", "STATE"}

func teamRow(m client.Member) []string { return []string{m.Person, m.Name, m.State} }

func teamShow(e *env) *cobra.Command {
	c := newCommand("show NAME", "Show a team and its members", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := answerOf(r.api().GetTeam(ctx, r.org, a[0])).print(e, e.printTeam); err != nil || e.json {
			return err
		}
		return listOf(r.api().ListTeamMembers(ctx, r.org, a[0])).print(e, teamHead, teamRow)
	})
}

func teamSet(e *env) *cobra.Command {
	var x rights
	var about string
	c := newCommand("set NAME [--role ROLE]", "Create or change a team", args(1, 1))
	x.flags(c, "")
	c.Flags().StringVar(&about, "description", "", "what it is for")
	x.beyondFlag(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		before, err := r.api().GetTeam(ctx, r.org, a[0])
		if err := x.keepRole(c, before.Role, err); err != nil {
			return err
		}
		in := client.TeamGives{Description: about, Role: x.role, Limited: x.isLimited(), Groups: unlessEmpty(x.groups), BeyondGroups: x.beyond}
		return answerOf(r.apiWith(namedEmpty(c)).PutTeam(ctx, r.org, a[0], in)).print(e, e.printTeam)
	})
}

// teamChange is add or remove.
func teamChange(e *env, verb, short string) *cobra.Command {
	c := newCommand(verb+" NAME PERSON…", short, args(2, 1000))
	var x rights
	if verb == "add" {
		x.beyondFlag(c)
	}
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		in := client.TeamChange{Add: a[1:], BeyondGroups: unlessZero(x.beyond)}
		if verb == "remove" {
			in = client.TeamChange{Remove: a[1:]}
		}
		return listOf(r.api().UpdateTeamMembers(ctx, r.org, a[0], in)).printTable(e, teamHead, teamRow)
	})
}

func roleCommand(e *env) *cobra.Command {
	return group("role", "Roles: what members and API keys may do",
		roleList(e), roleShow(e), roleSet(e), e.creating("a role", "~/roles", roleSet(e)),
		deleteCommand(e, "delete NAME", "Delete an unused role", op.DeleteRole, "role"))
}

func (e *env) printRole(x client.Role) error {
	return e.facts("Role", x.Name, "For", x.Description, "Permissions", strings.Join(x.Permissions, " "))
}

func roleList(e *env) *cobra.Command {
	head := []string{"ROLE", "PERMISSIONS", "FOR"}
	return listCommand(e, "list", "List the roles that can be given", op.ListRoles, head, func(x client.Role) []string {
		return []string{x.Name, strconv.Itoa(len(x.Permissions)), x.Description}
	})
}

func roleShow(e *env) *cobra.Command {
	c := newCommand("show NAME", "Show the permissions of a role", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		l, err := r.api().ListRoles(ctx, r.org)
		if err != nil {
			return err
		}
		for _, x := range l.Items {
			if x.Name == a[0] {
				return e.result(x, func() error { return e.printRole(x) })
			}
		}
		return hint("see them with: keepmq role list", "there is no role %q", printable(a[0]))
	})
}

func roleSet(e *env) *cobra.Command {
	var about string
	c := newCommand("set NAME PERMISSION...", "Create a custom role, or replace its permissions", cobra.MinimumNArgs(2))
	c.Example = "  keepmq role set night-shift device:read event:receive alert:write"
	c.Flags().StringVar(&about, "description", "", "what it is for")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		in := client.NewRole{Permissions: a[1:], Description: about}
		all, _ := r.api().ListRoles(ctx, r.org) // whoever may not read roles has no description to keep
		if i := slices.IndexFunc(all.Items, func(x client.Role) bool { return x.Name == a[0] && !x.Builtin }); i >= 0 {
			takeIf(!c.Flags().Changed("description"), &in.Description, all.Items[i].Description)
		}
		return answerOf(r.api().PutRole(ctx, r.org, a[0], in)).print(e, e.printRole)
	})
}
