package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
)

func requestCommand(e *env) *cobra.Command {
	return group("request", "Device management requests",
		requestCreate(e), requestList(e), requestShow(e),
		actionCommand(e, "cancel ID", "Cancel a request; devices finish what they have started", op.CancelRequest, "Request %s is cancelled."),
		actionCommand(e, "delete ID", "Delete a request", op.DeleteRequest, "Deleted request %s."))
}

func requestCreate(e *env) *cobra.Command {
	var k asking
	var set []string
	c := newCommand("create ACTION TYPE ID...", "Send a custom action to devices", args(3, 502))
	c.Long = "Ask managed devices to do something. ACTION is BUNDLE/ACTION of one of the\norganisation's own: keepmq bundle list. For restarts and firmware there are\n" +
		"keepmq device reboot, keepmq device reset and keepmq firmware."
	c.Example = "  keepmq request create lamp/blink sensor s1 s2 --set times=3"
	k.flags(c)
	c.Flags().StringArrayVar(&set, "set", nil, "a parameter, as NAME=VALUE; repeatable")
	return withRun(c, func(_ context.Context, a []string) error {
		parameters := map[string]string{}
		for _, s := range set {
			name, value, ok := strings.Cut(s, "=")
			if !ok || name == "" {
				return usage(c, "--set takes NAME=VALUE, not %q", s)
			}
			parameters[name] = value
		}
		return k.ask(e, c, a[0], parameters, a[1], a[2:])
	})
}

func requestList(e *env) *cobra.Command {
	head := []string{"ID", "ACTION", "MADE", "DONE"}
	row := func(q client.Request) []string {
		return []string{q.ID, q.Action, day(q.Created), fmt.Sprintf("%d of %d", q.Devices-q.Running, q.Devices)}
	}
	return pagedCommand(e, "list", "List requests to devices, latest first", op.ListRequests, head, row)
}

func requestShow(e *env) *cobra.Command {
	var q client.ListRequestDevicesQuery
	c := newCommand("show ID", "Show a request's status for each device", args(1, 1))
	pageFlags(c, &q.Limit, &q.After)
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		head := []string{"TYPE", "ID", "STATUS", "SINCE", "WHY"}
		return listOf(r.pagedAPI().ListRequestDevices(ctx, r.org, a[0], q)).printPage(e, head, func(x client.Progress) []string {
			return []string{x.Type, x.ID, x.Status, day(x.Updated), x.Message}
		})
	})
}

func bundleCommand(e *env) *cobra.Command {
	return group("bundle", "Custom device management actions",
		bundleSet(e), e.creating("a bundle of actions", "~/action-bundles", bundleSet(e)), bundleList(e),
		actionCommand(e, "delete ID", "Delete a bundle; running requests continue", op.DeleteActionBundle, "Bundle %s is deleted."))
}

func bundleRow(b client.NamedBundle) []string {
	var names []string
	for name := range b.Actions {
		names = append(names, b.ID+"/"+name)
	}
	slices.Sort(names)
	return []string{b.ID, b.Version, strings.Join(names, " ")}
}

func bundleSet(e *env) *cobra.Command {
	c := newCommand("set ID FILE", "Create or replace a bundle of actions", args(2, 2))
	c.Long = "Create or replace a bundle of actions, from a JSON file such as\n\n" +
		`  {"actions": {"blink": [{"name": "times", "pattern": "[0-9]+", "required": true}]}}` +
		"\n\nDevices must list the bundle as supported."
	return withRun(c, func(ctx context.Context, a []string) error {
		text, err := textfile.ReadText(a[1])
		if err != nil {
			return err
		}
		if !json.Valid(text) {
			return usage(c, "%s is not JSON", a[1])
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		stored := answerOf(r.apiSending(json.RawMessage(text)).PutActionBundle(ctx, r.org, a[0], client.ActionBundle{}))
		return stored.print(e, func(b client.NamedBundle) error {
			return e.facts("Bundle", b.ID, "Actions", bundleRow(b)[2])
		})
	})
}

func bundleList(e *env) *cobra.Command {
	head := []string{"ID", "VERSION", "ACTIONS"}
	return listCommand(e, "list", "List the bundles and their actions", op.ListActionBundles, head, bundleRow)
}
