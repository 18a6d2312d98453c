package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func alarmCommand(e *env) *cobra.Command {
	return group("alarm", "Alarms on readings",
		alarmCreate(e), alarmEdit(e), alarmRules(e), alarmList(e), alarmAck(e),
		deleteCommand(e, "delete NAME", "Delete a rule, and clear its alarms", op.DeleteAlarmRule, "alarm rule"))
}

func alarmList(e *env) *cobra.Command {
	var q client.ListAlarmsQuery
	c := newCommand("list", "List active alarms", args(0, 0))
	c.Flags().BoolVar(&q.All, "all", false, "list cleared alarms too")
	c.Flags().Int64Var(&q.Limit, "limit", 100, "show at most this many")
	c.Flags().StringVar(&q.After, "after", "", "continue after the previous page")
	c.Flags().StringVar(&q.Device, "device", "", "only the alarms of this device or topic")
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
	var in client.AlarmComment
	c := setCommand(e, "ack ID", "Acknowledge an alarm", op.AcknowledgeAlarm, &in, func(x client.Alarm) error {
		return e.done("Acknowledged %s on %s.", x.Rule, x.Device)
	})
	c.Flags().StringVar(&in.Comment, "comment", "", "what you found or did")
	return c
}
