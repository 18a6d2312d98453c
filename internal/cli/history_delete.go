package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

func historyDelete(e *env) *cobra.Command {
	var yes bool
	var p period
	c := newCommand("delete DEVICE [CHANNEL]", "Delete a channel or all channels of a device, or their readings of a period", args(1, 2))
	c.Example = "  keepmq history delete meter-1 energy --since '2026-03-14 10:00' --until '2026-03-14 11:00'"
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.Flags().StringVar(&p.since, "since", "", "only from this time on: a time, a date, or how long ago, such as 7d")
	c.Flags().StringVar(&p.until, "until", "", "only before this time, in the same forms")
	c.Flags().Var(&p.zone, "zone", "the time zone of dates and times, such as Europe/Berlin (default: this computer's)")
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if c.Flags().Changed("since") || c.Flags().Changed("until") {
			return e.deletePeriod(ctx, r, c, a, p, yes)
		}
		what := "the history of " + strings.Join(a, " ")
		if err := e.sure(yes, what); err != nil {
			return err
		}
		var q client.DeleteReadingsQuery
		q.Device, q.Channel = selection(a)
		if err := r.api().DeleteReadings(ctx, r.org, q); err != nil {
			return err
		}
		return e.done("Deleted %s.", what)
	})
}

func (e *env) deletePeriod(ctx context.Context, r *remote, c *cobra.Command, a []string, p period, yes bool) error {
	if c.Flags().Changed("since") && p.since == "" || c.Flags().Changed("until") && p.until == "" {
		return usage(c, "--since and --until must not be empty") // as with a variable that a script has not set
	}
	since, until, err := p.parse(c)
	if err != nil {
		return err
	}
	d := client.PeriodDeletion{Since: time.Unix(0, 0), Until: time.Now().Add(reading.MaxAhead), DryRun: true}
	d.Device, d.Channel = selection(a)
	which := strings.Join(a, " ")
	if !since.IsZero() {
		d.Since, which = since, which+" from "+clockTime(since.In(p.zone.location()))
	}
	if !until.IsZero() {
		d.Until, which = until, which+" before "+clockTime(until.In(p.zone.location()))
	}
	if !yes {
		found, err := r.api().DeletePeriod(ctx, r.org, d)
		if err != nil {
			return err
		}
		if err := e.sure(false, fmt.Sprintf("%s of %s", countOfReadings(found.Readings), which)); err != nil {
			return err
		}
	}
	d.DryRun = false
	return answerOf(r.api().DeletePeriod(ctx, r.org, d)).print(e, func(x client.DeletedReadings) error {
		return e.done("Deleted %s of %s.", countOfReadings(x.Readings), which)
	})
}

func countOfReadings(n int64) string {
	if n == 1 {
		return "1 reading"
	}
	return itoa(n) + " readings"
}
