package cli

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func alarmCommand(e *env) *cobra.Command {
	return group("alarm", "Alarms on readings", alarmCreate(e), alarmEdit(e), alarmRules(e), alarmList(e), alarmAck(e),
		deletion(e, "alarm rule", "delete NAME", "Delete a rule, and clear its alarms", "alarm-rules"))
}

func alarmList(e *env) *cobra.Command {
	var all bool
	var limit int
	var after, device string
	c := &cobra.Command{
		Use: "list", Short: "List active alarms", Args: args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			r, org, err := e.inOrg(c.Context())
			if err != nil {
				return err
			}
			q := url.Values{"all": {strconv.FormatBool(all)}, "limit": {strconv.Itoa(limit)}}
			if after != "" {
				q.Set("after", after)
			}
			if device != "" {
				q.Set("device", device)
			}
			return one(c.Context(), e, r, http.MethodGet, org+"/alarms?"+q.Encode(), nil, func(l list[client.Alarm]) error {
				if len(l.Items) == 0 {
					e.note("No alarms. These rules are watching:")
					return alarmRules(e).RunE(c, nil)
				}
				var rows [][]string
				for _, x := range l.Items {
					rows = append(rows, []string{x.ID, x.State, x.Severity, day(x.Raised), x.Rule, x.Device, x.Summary, x.Comment})
				}
				if err := e.table([]string{"ID", "STATE", "SEVERITY", "SINCE", "RULE", "DEVICE", "WHAT", "COMMENT"}, rows); err != nil {
					return err
				}
				if l.Next != "" {
					e.note("there are more: add --after %s", l.Next)
				}
				return nil
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "list cleared alarms too")
	c.Flags().IntVar(&limit, "limit", 100, "show at most this many")
	c.Flags().StringVar(&after, "after", "", "continue after the previous page")
	c.Flags().StringVar(&device, "device", "", "only the alarms of this device or topic")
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
