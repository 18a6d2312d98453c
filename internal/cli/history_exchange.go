package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
)

func historyExchangeCommand(e *env) *cobra.Command {
	return group("exchange", "Exchanges of meters, for consumption panels", exchangeCreate(e), exchangeList(e), exchangeDelete(e))
}

func exchangeCreate(e *env) *cobra.Command {
	var stated client.NewMeterExchange
	c := newCommand("create DEVICE CHANNEL", "State that a meter was exchanged, with its two readings", args(2, 2))
	at := c.Flags().String("at", "", "when it was exchanged: a date, a time, or how long ago")
	c.Flags().Float64Var(&stated.OldReading, "old", 0, "the last reading of the old meter, in the recorded unit: after the channel's scale and offset")
	c.Flags().Float64Var(&stated.NewReading, "new", 0, "the first reading of the new meter, in the same unit")
	for _, name := range []string{"at", "old", "new"} {
		_ = c.MarkFlagRequired(name) // the flag exists
	}
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		when, err := parseTime(*at, time.Now())
		if err != nil {
			return usage(c, "--at: %v", err)
		}
		stated.Device, stated.Channel, stated.Time = a[0], a[1], when
		return answerOf(r.api().CreateMeterExchange(ctx, r.org, stated)).print(e, func(x client.MeterExchange) error {
			return e.done("Created exchange %s of %s: old %s, new %s.", x.ID, x.Device, meterReading(x.OldReading, x.Unit), meterReading(x.NewReading, x.Unit))
		})
	})
}

// meterReading writes a stated reading with all its digits, and its unit if that is known.
func meterReading(v float64, unit string) string {
	return strings.TrimSpace(decimal(v, -1) + " " + unit)
}

func exchangeList(e *env) *cobra.Command {
	var q client.ListMeterExchangesQuery
	c := newCommand("list", "List the stated exchanges", args(0, 0))
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().StringVar(&q.Device, "device", "", "only those of this device or topic")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		head := []string{"ID", "DEVICE", "CHANNEL", "TIME", "OLD", "NEW", "UNIT"}
		return listOf(r.pagedAPI().ListMeterExchanges(ctx, r.org, q)).printPage(e, head, func(x client.MeterExchange) []string {
			return []string{x.ID, x.Device, x.Channel, day(x.Time), decimal(x.OldReading, -1), decimal(x.NewReading, -1), x.Unit}
		})
	})
}

func exchangeDelete(e *env) *cobra.Command {
	c := newCommand("delete ID", "Delete a stated exchange; the readings stay", args(1, 1))
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		if err := r.api().DeleteMeterExchange(ctx, r.org, a[0]); err != nil {
			return err
		}
		return e.done("Deleted exchange %s.", a[0])
	})
}
