package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func serviceCommand(e *env) *cobra.Command {
	off, on := client.Disable{Disabled: true}, client.Disable{Disabled: false}
	return group("service", "Service accounts, which own API keys in place of a person",
		serviceList(e), serviceSet(e), e.creating("a service account", "~/services", serviceSet(e)),
		setCommand(e, "disable NAME", "Close the connections of all its API keys and refuse new ones", op.UpdateService, &off, e.printService),
		setCommand(e, "enable NAME", "Let its API keys connect again", op.UpdateService, &on, e.printService),
		showCommand(e, "show NAME", "Show a service account", op.GetService, e.printService),
		deleteCommand(e, "delete NAME", "Delete a service account that has no API keys", op.DeleteService, "service account"))
}

func (e *env) printService(s client.Service) error {
	return e.facts("Service account", s.ID, "Description", s.Description, "Role", s.Role, "Devices", inGroups(s.Limited, s.Groups), "State", state(s.Disabled))
}

func serviceList(e *env) *cobra.Command {
	head := []string{"NAME", "ROLE", "STATE", "DESCRIPTION"}
	return listCommand(e, "list", "List service accounts", op.ListServices, head, func(s client.Service) []string {
		return []string{s.ID, s.Role, state(s.Disabled), s.Description}
	})
}

func serviceSet(e *env) *cobra.Command {
	var x rights
	var about string
	c := newCommand("set NAME --role ROLE", "Create a service account or change its role", args(1, 1))
	c.Example = "  keepmq service set ci --role PD_DEVELOPER_USER --description 'deploys devices'\n" +
		"  keepmq app create runner-1 --service ci --expires 90d"
	x.flags(c, "")
	c.Flags().StringVar(&about, "description", "", "what it is for")
	_ = c.MarkFlagRequired("role") // it is there
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		in := client.ServiceGives{Description: about, Role: x.role, Limited: x.isLimited(), Groups: unlessEmpty(x.groups)}
		before, _ := r.api().GetService(ctx, r.org, a[0]) // see replaceRights
		takeIf(!c.Flags().Changed("description"), &in.Description, before.Description)
		return e.replaceRights(c, rights{limited: before.Limited, groups: before.Groups}, x, func() error {
			return answerOf(r.api().PutService(ctx, r.org, a[0], in)).print(e, e.printService)
		})
	})
}
