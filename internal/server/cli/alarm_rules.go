package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

// ruleFlags are the flags that define an alarm rule.
type ruleFlags struct {
	texts         map[string]*string
	numbers       map[string]*float64
	delay, silent seconds
}

func newRuleFlags(c *cobra.Command, severity string) *ruleFlags {
	f := c.Flags()
	x := &ruleFlags{
		texts: map[string]*string{
			"channel":  f.String("channel", "", "the channel to watch"),
			"device":   f.String("device", "", "watch only this device; empty: all devices"),
			"type":     f.String("type", "", "watch only the devices of this type"),
			"group":    f.String("group", "", "watch only the devices in this group"),
			"equals":   f.String("equals", "", "trigger at this text in any letter case, or at this number, true or false"),
			"severity": f.String("severity", severity, "low, medium or high"),
		},
		numbers: map[string]*float64{
			"above":      f.Float64("above", 0, "trigger above this value"),
			"below":      f.Float64("below", 0, "trigger below this value; with --above, outside the range"),
			"rate":       f.Float64("rate", 0, "trigger when the value changes by more than this per minute"),
			"hysteresis": f.Float64("hysteresis", 0, "clear only when the value is back by this much"),
		},
	}
	f.Var(&x.delay, "for", "trigger only when the condition has held this long")
	f.Var(&x.silent, "silent", "trigger after this long without a reading")
	return x
}

// given returns the API's fields for the flags that were given.
func (x *ruleFlags) given(c *cobra.Command) map[string]any {
	f := c.Flags()
	in := map[string]any{}
	for name, text := range x.texts {
		if f.Changed(name) {
			in[name] = *text
		}
	}
	for name, number := range x.numbers {
		if f.Changed(name) {
			in[name] = *number
		}
	}
	if f.Changed("for") {
		in["for_seconds"] = x.delay
	}
	if f.Changed("silent") {
		in["silent_seconds"] = x.silent
	}
	return in
}

func ruleScope(x client.AlarmRule) string {
	switch {
	case x.Type != "":
		return "type " + x.Type
	case x.Group != "":
		return "group " + x.Group
	}
	return first(x.Device, "all")
}

// saveRule sends a rule or a change, and prints the result. A warning goes to standard error, also with --json.
func (e *env) saveRule(ctx context.Context, r *remote, method, path string, in map[string]any) error {
	var raw []byte
	if err := r.call(ctx, method, path, in, &raw); err != nil {
		return err
	}
	var x client.AlarmRule
	if err := json.Unmarshal(raw, &x); err != nil {
		return fmt.Errorf("read the server's answer: %w", err)
	}
	if x.Warning != "" {
		defer e.note("Warning: %s", x.Warning)
	}
	if e.json {
		return e.printJSON(raw)
	}
	return e.facts("Rule", x.Name, "Condition", x.Condition, "Device", ruleScope(x), "Severity", x.Severity)
}

func alarmCreate(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "create NAME --channel CHANNEL", Short: "Create a rule that raises alarms", Args: args(1, 1),
		Example: "  keepmq alarm create \"Too warm\" --channel celsius --above 30 --for 10s\n" +
			"  keepmq alarm create Fridge --type fridge --channel celsius --below 2 --above 8 --hysteresis 0.5\n" +
			"  keepmq alarm create Leak --group cellar --channel state --equals ON\n" +
			"  keepmq alarm create Offline --device pump-1 --channel bar --silent 15m --severity high",
	}
	flags := newRuleFlags(c, "medium")
	warnOfEmpty(c, "type", "group")
	c.RunE = func(c *cobra.Command, a []string) error {
		if *flags.texts["channel"] == "" {
			return usage(c, "give --channel; keepmq history list shows the channels")
		}
		in := flags.given(c)
		in["name"] = a[0]
		r, org, err := e.inOrg(c.Context())
		if err != nil {
			return err
		}
		return e.saveRule(c.Context(), r, http.MethodPost, org+"/alarm-rules", in)
	}
	return c
}

func alarmEdit(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "edit NAME", Aliases: []string{"update"}, Short: "Change a rule", Args: args(1, 1),
		Long: "What you do not give stays. A condition of another kind replaces the rule's, and --device, --type and\n" +
			"--group replace each other. Alarms that still meet the rule stay as they are; the others clear.",
		Example: "  keepmq alarm edit \"Too warm\" --above 32\n" +
			"  keepmq alarm edit Fridge --remove below --device \"\"",
	}
	flags := newRuleFlags(c, "")
	remove := c.Flags().StringSlice("remove", nil, "remove a limit of a range: above or below")
	c.RunE = func(c *cobra.Command, a []string) error {
		in := flags.given(c)
		if len(*remove) > 0 {
			in["remove"] = *remove
		}
		if len(in) == 0 {
			return usage(c, "give what to change, such as --above 32")
		}
		r, org, err := e.inOrg(c.Context())
		if err != nil {
			return err
		}
		return e.saveRule(c.Context(), r, http.MethodPatch, join(org+"/alarm-rules", a[0]), in)
	}
	return c
}

func alarmRules(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "rules", Short: "List the rules", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			var warned []client.AlarmRule
			err = showAll(c.Context(), e, r, org+"/alarm-rules", []string{"RULE", "CONDITION", "DEVICE", "SEVERITY"}, func(x client.AlarmRule) []string {
				if x.Warning != "" {
					warned = append(warned, x)
				}
				return []string{x.Name, x.Condition, ruleScope(x), x.Severity}
			})
			for _, x := range warned {
				e.note("Warning: %s: %s", x.Name, x.Warning)
			}
			return err
		},
	}
}
