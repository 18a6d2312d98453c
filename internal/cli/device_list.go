package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/device/desired/document"
	"github.com/keepmq/keepmq/internal/device/inventory"
)

// deviceFilter adds the flags that select devices, and returns the query that they fill in.
func deviceFilter(c *cobra.Command) *client.CountDevicesQuery {
	var q client.CountDevicesQuery
	flags := c.Flags()
	flags.StringVar(&q.Search, "search", "", "only with these words in the name, serial number, description, place or model")
	flags.StringVar(&q.Type, "type", "", "only of this type")
	flags.StringVar(&q.Prefix, "prefix", "", "only ids with this prefix")
	flags.StringVar(&q.Gateway, "gateway", "", "only attached to this gateway, as TYPE:ID")
	flags.StringVar(&q.Group, "group", "", "only in this group")
	whereFlag(c, &q.Where, "only those that meet this condition")
	return &q
}

func deviceList(e *env) *cobra.Command {
	var q client.ListDevicesQuery
	var disabled, enabled, count bool
	c := newCommand("list", "List devices", args(0, 0))
	c.Example = "  keepmq device list --search \"bremen dairy\"\n  keepmq device list --state offline --sort -last_seen\n" +
		"  keepmq device list --where 'firmware != \"2.4.0\"' --count\n  keepmq device list --type meter --sort -channel:kw --limit 10\n" +
		"  keepmq device list --type sensor --prefix hall- --json"
	filter := deviceFilter(c)
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().StringVar(&q.State, "state", "", "only those in this state: online, offline, refused, disabled or alarm")
	c.Flags().StringVar(&q.Sort, "sort", "", "sort by name, type, state, last_seen, firmware, alarms or channel:NAME; a leading - reverses it")
	c.Flags().BoolVar(&disabled, "disabled", false, "only disabled ones")
	c.Flags().BoolVar(&enabled, "enabled", false, "only enabled ones")
	c.Flags().BoolVar(&count, "count", false, "print only how many there are")
	for flag, values := range map[string][]string{
		"state": {"online", "offline", "refused", "disabled", "alarm"},
		"sort":  {"name", "type", "state", "last_seen", "firmware", "alarms"},
	} {
		_ = c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // the flags exist
	}
	return withRun(c, func(ctx context.Context, _ []string) error {
		if disabled && enabled {
			return usage(c, "--disabled and --enabled exclude each other")
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		q.Search, q.Type, q.Prefix = filter.Search, filter.Type, filter.Prefix
		q.Gateway, q.Group, q.Where = filter.Gateway, filter.Group, filter.Where
		if disabled || enabled {
			q.Disabled = strconv.FormatBool(disabled)
		}
		if count {
			filter.Disabled = q.Disabled
			return e.printDeviceCount(ctx, r, *filter, q.State)
		}
		head := []string{"TYPE", "ID", "CLASS", "STATE", "CREATED", "GATEWAY", "CONNECTION", "LAST SEEN", "ALARMS", "SERIAL", "FIRMWARE"}
		row := listedDeviceRow
		if _, channel, ok := strings.Cut(q.Sort, inventory.ByChannel); ok {
			head = slices.Insert(head, 2, strings.ToUpper(channel))
			row = func(d client.Device) []string { return slices.Insert(listedDeviceRow(d), 2, sortedValue(d)) }
		}
		return listOf(r.pagedAPI().ListDevices(ctx, r.org, q)).printPage(e, head, row)
	})
}

func sortedValue(d client.Device) string {
	if d.Value == nil {
		return "-"
	}
	return strings.TrimSpace(string(document.Encode(d.Value)) + " " + d.ValueUnit)
}

// printDeviceCount prints how many devices a list has on all of its pages.
func (e *env) printDeviceCount(ctx context.Context, r *remote, q client.CountDevicesQuery, state string) error {
	if err := (inventory.Filter{State: state}).Check(); err != nil {
		return err
	}
	_, err := r.api().CountDevices(ctx, r.org, q)
	counts, err := reread[inventory.Counts](e, err)
	if err != nil {
		return err
	}
	if counts.MoreRefused && (state == inventory.Refused || state == inventory.Offline) {
		e.note(forgottenRefusals)
	}
	if e.json {
		return e.printJSON(document.Encode(map[string]int{"count": counts.Of(state)}))
	}
	_, err = fmt.Fprintln(e.out, counts.Of(state))
	return err
}

const forgottenRefusals = "the server has forgotten some refusals, so some offline devices may have been refused too"

func listedDeviceRow(d client.Device) []string {
	connection, lastSeen, alarms := "offline", "never", ""
	switch {
	case d.Connected || d.State == "online":
		connection, lastSeen = "online", "now"
	case d.State == "refused":
		connection = d.State
	}
	if !d.LastSeen.IsZero() {
		lastSeen = d.LastSeen.Local().Format(time.DateTime)
	}
	if d.Alarms > 0 {
		alarms = itoa(d.Alarms)
	}
	return []string{d.Type, d.ID, d.Class, state(d.Disabled), day(d.Created), d.Gateway,
		connection, lastSeen, alarms, d.Info.SerialNumber, d.Info.FirmwareVersion}
}

func deviceCount(e *env) *cobra.Command {
	c := newCommand("count", "Count the devices that are online, offline, refused and in alarm", args(0, 0))
	c.Example = "  keepmq device count\n  keepmq device count --search bremen --json"
	filter := deviceFilter(c)
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.api().CountDevices(ctx, r.org, *filter)).print(e, func(counts client.DeviceCounts) error {
			if counts.MoreRefused {
				e.note(forgottenRefusals)
			}
			row := mapped([]int64{counts.Total, counts.Online, counts.Offline, counts.Refused, counts.Disabled, counts.InAlarm}, itoa)
			return e.table([]string{"TOTAL", "ONLINE", "OFFLINE", "REFUSED", "DISABLED", "IN ALARM"}, [][]string{row})
		})
	})
}
