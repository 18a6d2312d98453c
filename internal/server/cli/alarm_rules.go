package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

// ruleFlags adds the flags that define an alarm rule, and returns the rule that they fill in.
func ruleFlags(c *cobra.Command, severity string) *client.AlarmRule {
	var x client.AlarmRule
	f := c.Flags()
	f.StringVar(&x.Channel, "channel", "", "the channel to watch")
	f.StringVar(&x.Device, "device", "", "watch only this device; empty: all devices")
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
	if x.Warning != "" {
		defer e.note("Warning: %s", x.Warning)
	}
	if e.json {
		return e.printJSON(e.last.answer)
	}
	return e.facts("Rule", x.Name, "Condition", x.Condition, "Device", ruleScope(x), "Severity", x.Severity)
}

func alarmCreate(e *env) *cobra.Command {
	c := newCommand("create NAME --channel CHANNEL", "Create a rule that raises alarms", args(1, 1))
	c.Example = "  keepmq alarm create \"Too warm\" --channel celsius --above 30 --for 10s\n" +
		"  keepmq alarm create Fridge --type fridge --channel celsius --below 2 --above 8 --hysteresis 0.5\n" +
		"  keepmq alarm create Leak --group cellar --channel state --equals ON\n" +
		"  keepmq alarm create Offline --device pump-1 --channel bar --silent 15m --severity high"
	x := ruleFlags(c, "medium")
	warnOfEmpty(c, "type", "group", "where")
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

func alarmEdit(e *env) *cobra.Command {
	c := newCommand("edit NAME", "Change a rule", args(1, 1))
	c.Aliases = []string{"update"}
	c.Long = "What you do not give stays. A condition of another kind replaces the rule's, and --device, --type and\n" +
		"--group replace each other. Alarms that still meet the rule stay as they are; the others clear."
	c.Example = "  keepmq alarm edit \"Too warm\" --above 32\n" +
		"  keepmq alarm edit Fridge --remove below --device \"\""
	x := ruleFlags(c, "")
	remove := c.Flags().StringSlice("remove", nil, "remove a limit of a range: above or below")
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
			Remove:        unlessEmpty(*remove),
		}
		if isZero(in) {
			return usage(c, "give what to change, such as --above 32")
		}
		r, err := e.inOrg(ctx)
		if err != nil {
			return err
		}
		return e.printSavedRule(r.api().UpdateAlarmRule(ctx, r.org, a[0], in))
	})
}

func alarmRules(e *env) *cobra.Command {
	c := newCommand("rules", "List the rules", args(0, 0))
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		var warned []client.AlarmRule
		head := []string{"RULE", "CONDITION", "DEVICE", "SEVERITY"}
		err := listOf(r.api().ListAlarmRules(ctx, r.org)).print(e, head, func(x client.AlarmRule) []string {
			if x.Warning != "" {
				warned = append(warned, x)
			}
			return []string{x.Name, x.Condition, ruleScope(x), x.Severity}
		})
		for _, x := range warned {
			e.note("Warning: %s: %s", x.Name, x.Warning)
		}
		return err
	})
}
