package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/repeatflag"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/telemetry/alarm"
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
	f.StringVar(&x.Unit, "unit", "", "the unit of these numbers (default: the channel's)")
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
		"--group replace each other, but a group goes only with --remove group. Alarms that still meet the rule stay; the others clear."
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
			Unit:          ifGiven(c, "unit", x.Unit),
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

// escalation is the repeatable flag --escalate. The server sorts the steps.
type escalation []client.EscalationStep

func (x *escalation) Type() string { return "TIME:CONTACT" }

func (x *escalation) String() string {
	steps := mapped(*x, func(step client.EscalationStep) string {
		return alarm.Step{After: time.Duration(step.AfterSeconds) * time.Second, Contact: step.Notify}.String()
	})
	return strings.Join(steps, ", ")
}

func (x *escalation) Set(text string) error {
	step, err := alarm.ParseStep(text)
	if err != nil || step.After < time.Second || step.After%time.Second != 0 {
		return errors.New("write a time in whole seconds or more, and a contact, as in 15m:night-shift")
	}
	*x = append(*x, client.EscalationStep{AfterSeconds: int64(step.After.Seconds()), Notify: step.Contact})
	return nil
}

// alarmState returns the state that people are shown.
func alarmState(x client.Alarm) string {
	if x.State == "active" && x.MutedUntil.After(time.Now()) {
		return "muted"
	}
	return x.State
}

func alarmShow(e *env) *cobra.Command {
	c := newCommand("show ID", "Show an alarm, and who was told of it", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		x, err := r.api().GetAlarm(ctx, r.org, a[0])
		if err != nil {
			return err
		}
		told, err := r.api().ListAlarmNotifications(ctx, r.org, a[0])
		if err != nil {
			return err
		}
		fields := resource.ObjectOf(x)
		if e.json {
			return e.printValue(fields.With("notifications", told.Items))
		}
		if x.AcknowledgedBy != "" {
			fields.Set("acknowledged_by", r.auditNames(ctx, r.org).acknowledger(x.AcknowledgedBy))
		}
		if err := e.printFields(fields.With("state", alarmState(x))); err != nil {
			return err
		}
		if len(told.Items) == 0 {
			e.note("No messages about it are on record. keepmq explain alarm RULE DEVICE says who would be told.")
			return nil
		}
		fmt.Fprintln(e.out)
		return e.table([]string{"QUEUED", "CONTACT", "FORMAT", "NEWS", "STATE", "ATTEMPTS", "ERROR"}, mapped(told.Items, func(n client.Notification) []string {
			takeIf(n.Bundled, &n.News, n.News+", with others")
			return []string{day(n.Queued), n.Contact, n.Format, n.News, n.State, itoa(n.Attempts), n.Error}
		}))
	})
}

func alarmMute(e *env) *cobra.Command {
	var in client.NewMute
	var devices, groups, rules []string
	c := newCommand("mute --for DURATION", "Tell nobody of some alarms for a while", args(0, 0))
	c.Long = "Give --device, --group or --rule; a rule can be combined with one of the others. Muted alarms are still recorded,\n" +
		"and are sent if they outlast the mute. Several devices, groups or rules make one mute for each."
	c.Example = "  keepmq alarm mute --device fridge:cold-7 --for 2h --comment \"defrosting\""
	f := c.Flags()
	f.StringArrayVar(&devices, "device", nil, "mute the alarms of this device or topic; repeatable")
	f.StringArrayVar(&groups, "group", nil, "mute the alarms of the devices in this group; repeatable")
	f.StringArrayVar(&rules, "rule", nil, "mute the alarms of this rule; repeatable")
	f.Var((*seconds)(&in.ForSeconds), "for", "how long, such as 2h; at most 366d")
	f.StringVar(&in.Comment, "comment", "", "the reason")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		if in.ForSeconds == 0 {
			return usage(c, "give --for, such as --for 2h; a mute always has an end")
		}
		wanted := mutesFor(in, devices, groups, rules)
		if len(wanted) > 1 {
			return e.createMutes(ctx, r, wanted)
		}
		return answerOf(r.api().CreateMute(ctx, r.org, wanted[0])).print(e, func(m client.Mute) error {
			return e.facts("Mute", m.ID, "Device", m.Device, "Group", m.Group, "Rule", m.Rule, "Within", strings.Join(m.Within, ", "),
				"Until", day(m.Until), "Comment", m.Comment)
		})
	})
}

// mutesFor returns a copy of a mute for each combination of a device, a group and a rule.
func mutesFor(mute client.NewMute, devices, groups, rules []string) (all []client.NewMute) {
	distinct := func(values []string) []string {
		if len(values) == 0 {
			return []string{""}
		}
		return slices.Compact(slices.Sorted(slices.Values(values)))
	}
	for _, device := range distinct(devices) {
		for _, group := range distinct(groups) {
			for _, rule := range distinct(rules) {
				mute.Device, mute.Group, mute.Rule = device, group, rule
				all = append(all, mute)
			}
		}
	}
	return all
}

// createMutes stops at the first refusal. It always prints the mutes that it has created.
func (e *env) createMutes(ctx context.Context, r *remote, wanted []client.NewMute) error {
	var made []client.Mute
	var refusal error
	for _, in := range wanted {
		mute, err := r.api().CreateMute(ctx, r.org, in)
		if err != nil {
			refusal = err
			break
		}
		made = append(made, mute)
	}
	if len(made) == 0 {
		return refusal
	}
	err := e.result(map[string]any{"items": made}, func() error { return e.table(muteHead, mapped(made, muteRow)) })
	if refusal != nil {
		e.note("Only these %d of %d mutes were made.", len(made), len(wanted))
		return refusal
	}
	return err
}

var muteHead = []string{"ID", "UNTIL", "DEVICE", "GROUP", "RULE", "COMMENT"}

func muteRow(m client.Mute) []string {
	return []string{m.ID, day(m.Until), m.Device, first(m.Group, strings.Join(m.Within, ", ")), m.Rule, m.Comment}
}

func alarmMutes(e *env) *cobra.Command {
	return listCommand(e, "mutes", "List the mutes that have not ended", op.ListMutes, muteHead, muteRow)
}

func explainAlarm(e *env) *cobra.Command {
	c := newCommand("alarm RULE DEVICE", "Show who would be told of an alarm now, and why the others would not", args(2, 2))
	c.Example = "  keepmq explain alarm \"Too warm\" fridge:cold-7"
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		return answerOf(r.api().ExplainAlarm(ctx, r.org, a[0], client.ExplainAlarmQuery{Device: a[1]})).print(e, func(x client.AlarmExplanation) error {
			if !x.Covered {
				return e.done("Nobody would be told: the rule %s does not apply to %s.", x.Rule, x.Device)
			}
			if len(x.Contacts) == 0 {
				return e.done("There are no contacts that you can see. Add one with keepmq contact create, or subscribe with keepmq me alerts.")
			}
			return e.table([]string{"CONTACT", "FORMAT", "TOLD", "BECAUSE"}, mapped(x.Contacts, func(v client.Verdict) []string {
				takeIf(v.Told == "later", &v.Told, day(v.At))
				return []string{v.Contact, v.Format, v.Told, v.Reason}
			}))
		})
	})
}
