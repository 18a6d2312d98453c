package cli

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func alarmCommand(e *env) *cobra.Command {
	return group("alarm", "Alarms on readings", alarmCreate(e), alarmRules(e), alarmList(e), alarmAck(e),
		deletion(e, "alarm rule", "delete NAME", "Delete a rule, and clear its alarms", "alarm-rules"))
}

func alarmCreate(e *env) *cobra.Command {
	var channel, device, severity string
	var delay, silent seconds
	numbers := map[string]*float64{}
	c := &cobra.Command{
		Use: "create NAME --channel CHANNEL", Short: "Create a rule that raises alarms", Args: args(1, 1),
		Example: "  keepmq alarm create \"Too warm\" --channel celsius --above 30 --for 10s\n" +
			"  keepmq alarm create Fridge --device fridge-1 --channel celsius --below 2 --above 8 --hysteresis 0.5\n" +
			"  keepmq alarm create Offline --channel celsius --silent 15m --severity high",
		RunE: func(c *cobra.Command, a []string) error {
			if channel == "" {
				return usage(c, "give --channel; keepmq history list shows the channels")
			}
			in := map[string]any{"name": a[0], "channel": channel, "device": device, "severity": severity, "for_seconds": delay, "silent_seconds": silent}
			for name, v := range numbers {
				if c.Flags().Changed(name) {
					in[name] = *v
				}
			}
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, org+"/alarm-rules", in, func(x client.AlarmRule) error {
				return e.facts("Rule", x.Name, "Condition", x.Condition, "Device", first(x.Device, "all"), "Severity", x.Severity)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&channel, "channel", "", "the channel to watch")
	f.StringVar(&device, "device", "", "watch only this device (default: all)")
	f.StringVar(&severity, "severity", "medium", "low, medium or high")
	f.Var(&delay, "for", "trigger only when the condition has held this long")
	f.Var(&silent, "silent", "trigger after this long without a reading")
	for name, help := range map[string]string{"above": "trigger above this value", "below": "trigger below this value; with --above, outside the range",
		"rate": "trigger when the value changes by more than this per minute", "hysteresis": "clear only when the value is back by this much"} {
		numbers[name] = f.Float64(name, 0, help)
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
			return showAll(c.Context(), e, r, org+"/alarm-rules", []string{"RULE", "CONDITION", "DEVICE", "SEVERITY"}, func(x client.AlarmRule) []string {
				return []string{x.Name, x.Condition, first(x.Device, "all"), x.Severity}
			})
		},
	}
}

func alarmList(e *env) *cobra.Command {
	var all bool
	var limit int
	c := &cobra.Command{
		Use: "list", Short: "List active alarms", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			q := url.Values{"all": {strconv.FormatBool(all)}, "limit": {strconv.Itoa(limit)}}
			return one(c.Context(), e, r, http.MethodGet, org+"/alarms?"+q.Encode(), nil, func(l list[client.Alarm]) error {
				if len(l.Items) == 0 {
					e.note("No alarms. These rules are watching:")
					return alarmRules(e).RunE(c, nil)
				}
				var rows [][]string
				for _, x := range l.Items {
					rows = append(rows, []string{x.ID, x.State, x.Severity, day(x.Raised), x.Rule, x.Device, x.Summary, x.Comment})
				}
				return e.table([]string{"ID", "STATE", "SEVERITY", "SINCE", "RULE", "DEVICE", "WHAT", "COMMENT"}, rows)
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "list cleared alarms too")
	c.Flags().IntVar(&limit, "limit", 100, "show at most this many")
	return c
}

func alarmAck(e *env) *cobra.Command {
	var in client.AlarmComment
	c := &cobra.Command{
		Use: "ack ID", Short: "Acknowledge an alarm", Args: args(1, 1),
		RunE: func(c *cobra.Command, a []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			return one(c.Context(), e, r, http.MethodPost, join(org+"/alarms", a[0], "acknowledge"), in, func(x client.Alarm) error {
				return e.done("Acknowledged %s on %s.", x.Rule, x.Device)
			})
		},
	}
	c.Flags().StringVar(&in.Comment, "comment", "", "what you found or did")
	return c
}
