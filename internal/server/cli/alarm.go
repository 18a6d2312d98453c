package cli

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func alarmCommand(e *env) *cobra.Command {
	return group("alarm", "Alarms on readings",
		alarmCreate(e), alarmEdit(e), alarmRules(e), alarmList(e), alarmExport(e), alarmAck(e),
		deleteCommand(e, "delete NAME", "Delete a rule, and clear its alarms", op.DeleteAlarmRule, "alarm rule"))
}

func alarmList(e *env) *cobra.Command {
	var q client.ListAlarmsQuery
	c := newCommand("list", "List active alarms", args(0, 0))
	c.Flags().BoolVar(&q.All, "all", false, "list cleared alarms too")
	c.Flags().Int64Var(&q.Limit, "limit", 100, "show at most this many")
	c.Flags().StringVar(&q.After, "after", "", "continue after the previous page")
	c.Flags().StringVar(&q.Device, "device", "", "only the alarms of this device or topic")
	c.Flags().StringVar(&q.Rule, "rule", "", "only the alarms of this rule")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		return answerOf(r.pagedAPI().ListAlarms(ctx, r.org, q)).print(e, func(l client.ListAlarm) error {
			if len(l.Items) == 0 {
				e.note("No alarms. These rules are watching:")
				return alarmRules(e).RunE(c, nil)
			}
			head := []string{"ID", "STATE", "SEVERITY", "SINCE", "RULE", "DEVICE", "WHAT", "COMMENT"}
			return printPage(e, l.Items, l.Next, head, func(x client.Alarm) []string {
				return []string{x.ID, x.State, x.Severity, day(x.Raised), x.Rule, x.Device, x.Summary, x.Comment}
			})
		})
	})
}

func alarmAck(e *env) *cobra.Command {
	var in client.AlarmSelection
	c := newCommand("ack [ID]", "Acknowledge an alarm, or all of a rule", args(0, 1))
	c.Example = "  keepmq alarm ack ao7adwxhfw --comment \"door closed\"\n" +
		"  keepmq alarm ack --rule 'Too warm' --all --group north"
	f := c.Flags()
	all := f.Bool("all", false, "acknowledge all active alarms of --rule")
	f.StringVar(&in.Comment, "comment", "", "what you found or did")
	f.StringVar(&in.Rule, "rule", "", "with --all: the name of the rule")
	f.StringVar(&in.Type, "type", "", "with --all: only on the devices of this type")
	f.StringVar(&in.Group, "group", "", "with --all: only on the devices in this group")
	whereFlag(c, &in.Where, "with --all: only on the devices that meet this condition")
	return withRun(c, func(ctx context.Context, a []string) error {
		one := len(a) == 1 && !*all && in == client.AlarmSelection{Comment: in.Comment}
		many := len(a) == 0 && *all && in.Rule != ""
		if !one && !many {
			return usage(c, "give either the ID of an alarm, or --rule NAME --all")
		}
		if f.Changed("type") && in.Type == "" || f.Changed("group") && in.Group == "" {
			return usage(c, "--type or --group is empty; leave it out to acknowledge the alarms of all devices")
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if many {
			return e.acknowledgeAlarms(ctx, r, in)
		}
		return answerOf(r.api().AcknowledgeAlarm(ctx, r.org, a[0], client.AlarmComment{Comment: in.Comment})).print(e, func(x client.Alarm) error {
			return e.done("Acknowledged %s on %s.", x.Rule, x.Device)
		})
	})
}

func (e *env) acknowledgeAlarms(ctx context.Context, r *remote, in client.AlarmSelection) error {
	if err := checkKeys(ctx, r, in.Where); err != nil {
		return err
	}
	var total int64
	for {
		some, err := r.api().AcknowledgeAlarms(ctx, r.org, in)
		if err != nil {
			return err
		}
		total += some.Count
		if some.Next == "" {
			break
		}
		in.After = some.Next
		e.note("%d so far.", total)
	}
	if e.json {
		return e.printJSON(json.RawMessage(fmt.Sprintf(`{"count":%d}`, total)))
	}
	return e.done("Alarms of %s acknowledged: %d.", in.Rule, total)
}
