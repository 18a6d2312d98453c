package cli

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func deviceHandover(e *env) *cobra.Command {
	var in client.NewHandover
	var zone zoneFlag
	c := newCommand("handover TYPE ID", "Hand a device over to another customer's group, from a date", args(2, 2))
	c.Long = "Hand a device over to another customer's group. She sees nothing from before the date. The former customer keeps\n" +
		"her readings, totals and alarms until then. Repeat the command to correct the date, or if it got no answer."
	c.Example = "  keepmq device handover meter:flat-3 --to okafor --at 2026-11-01 --new-credentials"
	c.Flags().StringVar(&in.To, "to", "", "the next customer's group")
	c.Flags().StringSliceVar(&in.From, "from", nil, "the former customer's groups (default: the one group that it was put into by hand)")
	at := c.Flags().String("at", "", "from when its readings are the next customer's: a date, a time, or how long ago (default: now)")
	c.Flags().Var(&zone, "zone", "the time zone of --at, such as Europe/Berlin (default: this computer's)")
	set := c.Flags().StringArray("set", nil, "change one key of the metadata, as KEY=VALUE, for groups with conditions; repeatable")
	unset := c.Flags().StringArray("unset", nil, "remove one key of the metadata; repeatable")
	c.Flags().BoolVar(&in.NewCredentials, "new-credentials", false, "replace its token, and end its certificates and enrolment tokens")
	c.Flags().BoolVar(&in.KeepCredentials, "keep-credentials", false, "keep its token and certificates, even if the former customer has issued them")
	c.MarkFlagsMutuallyExclusive("new-credentials", "keep-credentials")
	c.Flags().BoolVar(&in.KeepSending, "keep-sending", false, "let the alarm rules, reports, routes and links that name it go on sending its data")
	c.Flags().BoolVar(&in.DryRun, "dry-run", false, "say what would happen, and change nothing")
	yes := yesFlag(c)
	_ = c.MarkFlagRequired("to") // the flag exists
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) (err error) {
		if c.Flags().Changed("at") {
			in.Date, err = parseTime(*at, time.Now().In(zone.location()))
			if err != nil || *at == "" {
				return usage(c, "--at must be a date, a time, or how long ago, such as 2026-11-01; leave it out for now")
			}
		}
		var fields explicit
		if len(*set)+len(*unset) > 0 {
			patch, err := metadataPatch(*set, *unset)
			if err != nil {
				return usage(c, "%v", err)
			}
			fields = explicit{"metadata": json.RawMessage(patch.JSON())}
		}
		send := func(in client.NewHandover) error {
			return answerOf(r.apiWith(fields).HandOverDevice(ctx, r.org, a[0], a[1], in)).print(e, func(x client.HandoverResult) error {
				return e.printHandover(x, in.DryRun, zone.location())
			})
		}
		if !in.DryRun && e.asks(*yes) {
			trial := in
			trial.DryRun = true
			if err := send(trial); err != nil {
				return err
			}
			if err := e.agreed("Hand it over?", "nothing was changed"); err != nil {
				return err
			}
		}
		return send(in)
	})
}

func (e *env) printHandover(x client.HandoverResult, dryRun bool, zone *time.Location) error {
	format := "Handed %s over."
	switch {
	case x.Repeated:
		format = "%s was handed over already."
	case dryRun:
		format = "This would hand %s over."
	}
	if err := e.done(format, x.Device); err != nil {
		return err
	}
	if err := e.facts("From", strings.Join(x.From, ", "), "To", x.To, "Date", clockTime(x.Date.In(zone)), "Token", x.Token); err != nil {
		return err
	}
	for _, note := range x.Notes {
		e.note("%s", note)
	}
	if x.Token != "" {
		e.note("The token is shown only once; the server keeps only its hash.")
	}
	if dryRun {
		e.note("Nothing was changed.")
	}
	return nil
}

func deviceHandovers(e *env) *cobra.Command {
	var q client.ListHandoversQuery
	c := newCommand("handovers", "List the hand-overs of devices", args(0, 0))
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().StringVar(&q.Device, "device", "", "only those of this device, as TYPE:ID")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		head := []string{"DEVICE", "DATE", "FROM", "TO", "STAYED IN"}
		return listOf(r.pagedAPI().ListHandovers(ctx, r.org, q)).printPage(e, head, func(x client.Handover) []string {
			return []string{x.Device, day(x.Date), strings.Join(x.From, ", "), x.To, strings.Join(x.Stayed, ", ")}
		})
	})
}
