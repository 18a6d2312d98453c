package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/repeatflag"
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// ruleFlags adds the flags that define an alarm rule, and returns the rule that they fill in.
func ruleFlags(c *cobra.Command, severity string) *client.AlarmRule {
	var x client.AlarmRule
	f := c.Flags()
	f.StringVar(&x.Channel, "channel", "", "the channel to watch")
	f.StringVar(&x.Device, "device", "", "watch only this device")
	f.StringVar(&x.Type, "type", "", "watch only the devices of this type")
	f.StringVar(&x.Group, "group", "", "watch only the devices in this group")
	f.StringVar(&x.Where, "where", "", "watch only the devices that meet this condition; see: keepmq manual choose-devices")
	f.StringVar(&x.Equals, "equals", "", "trigger at this text in any letter case, or at this number, true or false")
	f.StringVar(&x.Severity, "severity", severity, "low, medium or high")
	f.Float64Var(&x.Above, "above", 0, "trigger above this value")
	f.Float64Var(&x.Below, "below", 0, "trigger below this value; with --above, outside the range")
	f.Float64Var(&x.Rate, "rate", 0, "trigger when the value changes by more than this per minute")
	f.Float64Var(&x.Hysteresis, "hysteresis", 0, "clear only when the value is back by this much")
	f.Var((*seconds)(&x.ForSeconds), "for", "trigger only when the condition has held this long")
	f.Var((*seconds)(&x.SilentSeconds), "silent", "trigger after this long without a reading")
	f.StringArrayVar(&x.Notify, "notify", nil, "tell this contact at once, in place of those that choose such alarms; repeatable")
	f.Var((*escalation)(&x.Escalate), "escalate", "tell a contact if nobody has acknowledged by then, as in 15m:night-shift; repeatable")
	repeatflag.Appends(f, "escalate")
	f.StringVar(&x.Hours, "hours", "", "mute its alarms outside these hours, such as "+hoursExample)
	return &x
}

func ruleScope(x client.AlarmRule) string {
	if where := x.Where; where != "" {
		x.Where = ""
		return ruleScope(x) + " where " + where
	}
	switch {
	case x.Type != "":
		return "type " + x.Type
	case x.Group != "":
		return "group " + x.Group
	}
	return first(x.Device, "all")
}

// printSavedRule prints the answer to a new or changed rule. A warning goes to standard error, also with --json.
func (e *env) printSavedRule(x client.AlarmRule, err error) error {
	if err != nil {
		return err
	}
	if x.NotifyWarning != "" {
		defer e.note("Warning: %s", x.NotifyWarning)
	}
	if x.Warning != "" {
		defer e.note("Warning: %s", x.Warning)
	}
	if e.json {
		return e.printJSON(e.last.answer)
	}
	return e.facts("Rule", x.Name, "Condition", x.Condition, "Device", ruleScope(x), "Severity", x.Severity, "Hours", x.Hours,
		"Notify", strings.Join(x.Notify, ", "), "Escalate", (*escalation)(&x.Escalate).String(), "Tells", strings.Join(x.Told, ", "))
}

func alarmRuleCreate(e *env) *cobra.Command {
	c := newCommand("create NAME --channel CHANNEL", "Create a rule that raises alarms", args(1, 1))
	c.Example = "  keepmq alarm rule create \"Too warm\" --channel celsius --above 30 --for 10s\n" +
		"  keepmq alarm rule create Fridge --type fridge --channel celsius --below 2 --above 8 --hysteresis 0.5\n" +
		"  keepmq alarm rule create Leak --group cellar --channel state --equals ON\n" +
		"  keepmq alarm rule create Offline --device pump-1 --channel bar --silent 15m --severity high"
	x := ruleFlags(c, "medium")
	return withRun(c, func(ctx context.Context, a []string) error {
		if x.Channel == "" {
			return usage(c, "give --channel; keepmq history list shows the channels")
		}
		x.Name = a[0]
		takeIf(!c.Flags().Changed("severity"), &x.Severity, "") // the server has the default
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		api := r.apiWith(explicit{"above": 0, "below": 0, "rate": 0, "severity": ""}.ifGiven(c))
		return e.printSavedRule(api.CreateAlarmRule(ctx, r.org, *x))
	})
}

func alarmRuleSet(e *env) *cobra.Command {
	c := newCommand("set NAME", "Change a rule", args(1, 1))
	c.Long = "What you do not give stays. A condition of another kind replaces the rule's, and --device, --type and\n" +
		"--group replace each other. Alarms that still meet the rule stay as they are; the others clear."
	c.Example = "  keepmq alarm rule set \"Too warm\" --above 32\n" +
		"  keepmq alarm rule set \"Too warm\" --notify cook --escalate 15m:night-shift --escalate 1h:manager\n" +
		"  keepmq alarm rule set Fridge --remove below,device"
	x := ruleFlags(c, "")
	remove := c.Flags().StringSlice("remove", nil,
		"remove above or below from a range; device, type, group or where, to watch more devices; or notify, escalate or hours")
	return withRun(c, func(ctx context.Context, a []string) error {
		in := client.AlarmRuleChange{
			Channel:       ifGiven(c, "channel", x.Channel),
			Device:        ifGiven(c, "device", x.Device),
			Type:          ifGiven(c, "type", x.Type),
			Group:         ifGiven(c, "group", x.Group),
			Where:         ifGiven(c, "where", x.Where),
			Equals:        ifGiven(c, "equals", x.Equals),
			Severity:      ifGiven(c, "severity", x.Severity),
			Above:         ifGiven(c, "above", x.Above),
			Below:         ifGiven(c, "below", x.Below),
			Rate:          ifGiven(c, "rate", x.Rate),
			Hysteresis:    ifGiven(c, "hysteresis", x.Hysteresis),
			ForSeconds:    ifGiven(c, "for", x.ForSeconds),
			SilentSeconds: ifGiven(c, "silent", x.SilentSeconds),
			Hours:         ifGiven(c, "hours", x.Hours),
			Notify:        x.Notify,
			Escalate:      x.Escalate,
		}
		texts := map[string]**string{"device": &in.Device, "type": &in.Type, "group": &in.Group, "where": &in.Where, "hours": &in.Hours}
		for _, name := range *remove {
			switch {
			case texts[name] != nil:
				*texts[name] = new("")
			case name == "notify":
				in.Notify = []string{}
			case name == "escalate":
				in.Escalate = []client.EscalationStep{}
			default:
				in.Remove = append(in.Remove, name)
			}
		}
		if isZero(in) {
			return usage(c, "give what to change, such as --above 32")
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		if err := checkRemoved(ctx, r, a[0], *remove); err != nil {
			return err
		}
		return e.printSavedRule(r.api().UpdateAlarmRule(ctx, r.org, a[0], in))
	})
}

// checkRemoved refuses to remove a device, type or group that the rule does not have. The server would remove the rule's actual scope instead.
func checkRemoved(ctx context.Context, r *remote, rule string, removed []string) error {
	for _, name := range []string{"device", "type", "group"} {
		if !slices.Contains(removed, name) {
			continue
		}
		x, err := r.api().GetAlarmRule(ctx, r.org, rule)
		if err != nil {
			return err
		}
		if !resource.ObjectOf(x).Has(name) {
			return fmt.Errorf("the rule has no %s to remove; it watches: %s", name, ruleScope(x))
		}
	}
	return nil
}

func alarmRuleDelete(e *env) *cobra.Command {
	return deleteCommand(e, "delete NAME", "Delete a rule, and clear its alarms", op.DeleteAlarmRule, "alarm rule")
}

func alarmRuleList(e *env) *cobra.Command {
	c := newCommand("list", "List the rules", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		var warnings []string
		head := []string{"RULE", "CONDITION", "DEVICE", "SEVERITY", "TELLS"}
		err := listOf(r.api().ListAlarmRules(ctx, r.org)).print(e, head, func(x client.AlarmRule) []string {
			for _, warning := range []string{x.Warning, x.NotifyWarning} {
				if warning != "" {
					warnings = append(warnings, x.Name+": "+warning)
				}
			}
			return []string{x.Name, x.Condition, ruleScope(x), x.Severity, strings.Join(x.Told, ", ")}
		})
		for _, warning := range warnings {
			e.note("Warning: %s", warning)
		}
		return err
	})
}
