package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/iam/records"
)

func groupCommand(e *env) *cobra.Command {
	return group("group", "Groups of devices, by hand or by a condition",
		groupCreate(e), groupList(e), groupDevices(e), groupChange(e, "add"), groupChange(e, "remove"),
		groupSet(e), groupDelete(e), showCommand(e, "show ID", "Show a resource group", op.GetGroup, e.printGroup))
}

func groupCreate(e *env) *cobra.Command {
	var in client.NewGroup
	c := newCommand("create ID", "Create a resource group", args(1, 1))
	c.Example = `  keepmq group create north --where 'type = "meter" and metadata.region = "north"'`
	c.Flags().StringVar(&in.Description, "description", "", "what its devices have in common")
	whereFlag(c, &in.Where, "keep the devices that meet this condition in the group")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		in.ID = a[0]
		g, err := r.api().CreateGroup(ctx, r.org, in)
		if err == nil && g.State == records.GroupFilling {
			g, err = e.awaitFilled(ctx, r, g.ID)
		}
		return answerOf(g, err).print(e, e.printGroup)
	})
}

// awaitFilled returns a group once it has all its devices, and shows the progress until then.
func (e *env) awaitFilled(ctx context.Context, r *remote, id string) (g client.Group, err error) {
	noted := time.Now()
	filled, err := pollUntil(ctx, time.Hour, time.Second, func() (done bool, err error) {
		g, err = r.api().GetGroup(ctx, r.org, id)
		if err == nil && time.Since(noted) > 5*time.Second {
			e.note("%d devices so far; the server goes on if you stop waiting", g.Devices)
			noted = time.Now()
		}
		return err == nil && g.State != records.GroupFilling, err
	})
	if err == nil && !filled {
		return g, hint("see: keepmq group list", "the group is still being filled")
	}
	return g, err
}

func (e *env) printGroup(g client.Group) error {
	if g.Where == "" {
		return e.facts("Group", g.ID, "For", g.Description)
	}
	if g.Reported {
		e.note("devices can join this group by what they report, so it cannot grant access")
	}
	return e.facts("Group", g.ID, "For", g.Description, "Where", g.Where, "Devices", itoa(g.Devices))
}

func groupList(e *env) *cobra.Command {
	head := []string{"ID", "FOR", "DEVICES", "STATE", "WHERE"}
	return pagedCommand(e, "list", "List resource groups", op.ListGroups, head, func(g client.Group) []string {
		devices := itoa(g.Devices)
		if strings.HasPrefix(g.ID, records.GatewayGroups) {
			devices = ""
		}
		return []string{g.ID, g.Description, devices, first(g.State, "ready"), g.Where}
	})
}

func groupDevices(e *env) *cobra.Command {
	c := newCommand("devices ID", "List the devices in a resource group", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		g, err := r.api().GetGroup(ctx, r.org, a[0])
		if err != nil {
			return err
		}
		if g.State != "" {
			e.note("these are only some of its devices: the server is still %s the group", g.State)
		}
		all, err := allMembers(ctx, r, a[0])
		if err != nil {
			return err
		}
		return e.result(client.ListDeviceName{Items: all}, func() error { return printPage(e, all, "", []string{"TYPE", "ID"}, deviceRow) })
	})
}

func allMembers(ctx context.Context, r *remote, group string) ([]client.DeviceName, error) {
	all := []client.DeviceName{}
	q := client.ListGroupMembersQuery{Limit: 1000}
	for {
		page, err := r.api().ListGroupMembers(ctx, r.org, group, q)
		all = append(all, page.Items...)
		if err != nil || page.Next == "" {
			return all, err
		}
		q.After = page.Next
	}
}

// groupChangeSize is how many devices fit into one request, however long their names are.
const groupChangeSize = 300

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
		var members client.ListDeviceName
		done := 0
		for some := range slices.Chunk(devices, groupChangeSize) {
			in := client.GroupChange{Add: some}
			if what == "remove" {
				in = client.GroupChange{Remove: some}
			}
			members, err = r.api().UpdateGroupDevices(ctx, r.org, a[0], in)
			if err != nil {
				break
			}
			done += len(some)
		}
		if err != nil && done > 0 {
			e.note("the first %d of %d devices are done; repeating them does no harm", done, len(devices))
		}
		if members.Next != "" && !e.json {
			return e.done("Done with %d devices. See all with: keepmq group devices %s", done, a[0])
		}
		return listOf(members, err).printTable(e, []string{"TYPE", "ID"}, deviceRow)
	})
}
