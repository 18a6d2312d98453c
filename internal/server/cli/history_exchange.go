package cli

import (
	"context"
	"strconv"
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
	c.Flags().Float64Var(&stated.OldReading, "old", 0, "the last reading of the old meter, in the unit that the device sends")
	c.Flags().Float64Var(&stated.NewReading, "new", 0, "the first reading of the new meter")
	for _, name := range []string{"at", "old", "new"} {
		_ = c.MarkFlagRequired(name) // it is there
	}
	return e.withOrg(c, func(ctx context.Context, r *remote, a []string) error {
		when, err := parseTime(*at, time.Now())
		if err != nil {
			return usage(c, "--at: %v", err)
		}
		stated.Device, stated.Channel, stated.Time = a[0], a[1], when
		return answerOf(r.api().CreateMeterExchange(ctx, r.org, stated)).print(e, func(x client.MeterExchange) error {
			return e.done("Created exchange %s of %s.", x.ID, x.Device)
		})
	})
}

func exchangeList(e *env) *cobra.Command {
	var q client.ListMeterExchangesQuery
	c := newCommand("list", "List the stated exchanges", args(0, 0))
	pageFlags(c, &q.Limit, &q.After)
	c.Flags().StringVar(&q.Device, "device", "", "only those of this device or topic")
	return e.withOrg(c, func(ctx context.Context, r *remote, _ []string) error {
		head := []string{"ID", "DEVICE", "CHANNEL", "TIME", "OLD", "NEW"}
		decimal := func(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }
		return listOf(r.pagedAPI().ListMeterExchanges(ctx, r.org, q)).printPage(e, head, func(x client.MeterExchange) []string {
			return []string{x.ID, x.Device, x.Channel, day(x.Time), decimal(x.OldReading), decimal(x.NewReading)}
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
