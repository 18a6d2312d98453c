package cli

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func groupCommand(e *env) *cobra.Command {
	return group("group", "Device groups, for limiting permissions",
		groupCreate(e), groupList(e), groupDevices(e), groupChange(e, "add"), groupChange(e, "remove"),
		deleteCommand(e, "delete ID", "Delete a resource group; its devices stay", op.DeleteGroup, "resource group"))
}

func groupCreate(e *env) *cobra.Command {
	var in client.NewGroup
	c := createCommand(e, "create ID", "Create a resource group", op.CreateGroup, &in, &in.ID, func(g client.Group) error {
		return e.facts("Group", g.ID, "For", g.Description)
	})
	c.Flags().StringVar(&in.Description, "description", "", "what its devices have in common")
	return c
}

func groupList(e *env) *cobra.Command {
	head := []string{"ID", "FOR"}
	return pagedCommand(e, "list", "List resource groups", op.ListGroups, head, func(g client.Group) []string {
		return []string{g.ID, g.Description}
	})
}

func groupDevices(e *env) *cobra.Command {
	c := newCommand("devices ID", "List the devices in a resource group", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		head := []string{"TYPE", "ID"}
		return listOf(r.api().ListGroupDevices(ctx, r.org, a[0])).print(e, head, deviceRow)
	})
}

func deviceRow(d client.DeviceName) []string { return []string{d.Type, d.ID} }

func groupChange(e *env, what string) *cobra.Command {
	short := map[string]string{"add": "Add devices to a resource group", "remove": "Remove devices from a resource group"}[what]
	c := newCommand(what+" GROUP TYPE:ID...", short, cobra.MinimumNArgs(2))
	return withRun(c, func(ctx context.Context, a []string) error {
		var devices []client.DeviceName
		for _, s := range a[1:] {
			typ, id, ok := strings.Cut(s, ":")
			if !ok {
				return usage(c, "%q must be TYPE:DEVICE", s)
			}
			devices = append(devices, client.DeviceName{Type: typ, ID: id})
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		in := client.GroupChange{Add: devices}
		if what == "remove" {
			in = client.GroupChange{Remove: devices}
		}
		head := []string{"TYPE", "ID"}
		return listOf(r.api().UpdateGroupDevices(ctx, r.org, a[0], in)).printTable(e, head, deviceRow)
	})
}
