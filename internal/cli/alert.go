package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func alertCommand(e *env) *cobra.Command {
	return group("alert", "Alerts about unusual activity", alertList(e),
		alertState(e, "ack", "acknowledged", "Acknowledge an alert"),
		alertState(e, "resolve", "resolved", "Resolve an alert"), alertEmails(e))
}

func alertList(e *env) *cobra.Command {
	var q client.ListAlertsQuery
	c := newCommand("list", "List alerts, latest first", args(0, 0))
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().StringVar(&q.State, "state", "", "only those that are open, acknowledged or resolved")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		head := []string{"ID", "LAST", "STATE", "COUNT", "RULE", "SUBJECT", "SUMMARY"}
		return listOf(r.pagedAPI().ListAlerts(ctx, r.org, q)).printPage(e, head, func(a client.Alert) []string {
			return []string{a.ID, a.Last.UTC().Format(time.RFC3339), a.State, itoa(a.Count), a.Rule, a.Subject, a.Summary}
		})
	})
}

func alertState(e *env, use, state, short string) *cobra.Command {
	in := client.UpdateAlertRequest{State: state}
	return setCommand(e, use+" ID", short, op.UpdateAlert, &in, func(a client.Alert) error {
		return e.done("Alert %s is %s.", a.ID, a.State)
	})
}

func alertEmails(e *env) *cobra.Command {
	var none bool
	c := newCommand("emails [ADDRESS...]", "Show or set the e-mail addresses that get alerts", args(0, 20))
	c.Flags().BoolVar(&none, "none", false, "to no address")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if len(a) == 0 && !none {
			return answerOf(r.api().GetAlertEmails(ctx, r.org)).print(e, e.printAlertEmails)
		}
		in := client.AlertEmails{Emails: append([]string{}, a...)}
		return answerOf(r.api().PutAlertEmails(ctx, r.org, in)).print(e, e.printAlertEmails)
	})
}

func (e *env) printAlertEmails(l client.AlertEmails) error {
	if len(l.Emails) == 0 {
		e.note("this organisation has no e-mail addresses for alerts")
	}
	e.noteWithheld("these addresses", l.Withheld)
	return e.table([]string{"ADDRESS"}, mapped(l.Emails, oneCell))
}
