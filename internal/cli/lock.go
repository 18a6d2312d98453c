package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/duration"
)

func lockCommand(e *env) *cobra.Command {
	var all bool
	c := group("lock", "Lock out clients, people or addresses",
		lockCreate(e, &all), lockList(e, &all), lockDelete(e, &all))
	c.PersistentFlags().BoolVar(&all, "installation", false, "in the whole installation, as its administrator")
	return c
}

func lockEnd(l client.Lock) string {
	if l.Expires.IsZero() {
		return "deleted"
	}
	return l.Expires.UTC().Format(time.RFC3339)
}

// locks returns the server, and needs no organisation for the locks of the whole installation.
func (e *env) locks(ctx context.Context, all bool) (*remote, error) {
	if all {
		return e.remote()
	}
	return e.inOrg(ctx)
}

func lockCreate(e *env, all *bool) *cobra.Command {
	var reason string
	var life time.Duration
	c := newCommand("create principal|type|address|authority|client|key TARGET --reason TEXT",
		"Create a lock and close the connections it matches", args(2, 2))
	c.Long = "For a principal, TARGET is device:TYPE:ID, gateway:TYPE:ID, application:KEY, user:NAME,\n" +
		"external:ISSUER:SUBJECT, person:ID or service:NAME, or what keepmq client list shows as WHO.\n" +
		"An address may be a range, such as 192.0.2.0/24. For an\n" +
		"authority, give its key identifier (openssl x509 -ext authorityKeyIdentifier); for a key,\n" +
		"see keepmq cert show.\n\n" +
		"Locked clients keep their credentials and queued messages."
	c.Example = "  keepmq lock create address 198.51.100.0/24 --reason 'scanning us' --expires 24h\n" +
		"  keepmq lock create principal device:pump:p-7 --reason 'stolen, call +1 555 0100'"
	c.Flags().StringVar(&reason, "reason", "", "the reason, shown to locked-out clients after they authenticate")
	c.Flags().Var(duration.NewFlag(&life, 0), "expires", "how long, for example 24h (default: until it is deleted)")
	_ = c.MarkFlagRequired("reason") // it is there
	return withRun(c, func(ctx context.Context, a []string) error {
		in := client.NewLock{Kind: a[0], Target: a[1], Reason: reason}
		if life != 0 {
			in.Expires = time.Now().Add(life).UTC()
		}
		r, err := e.locks(ctx, *all)
		if err != nil {
			return err
		}
		print := func(l client.Lock) error {
			return e.facts("Lock", l.ID, "Of", l.Kind+" "+l.Target, "Reason", l.Reason, "Until", lockEnd(l))
		}
		if *all {
			return answerOf(r.api().CreateLockOfAll(ctx, in)).print(e, print)
		}
		return answerOf(r.api().CreateLock(ctx, r.org, in)).print(e, print)
	})
}

func lockList(e *env, all *bool) *cobra.Command {
	c := newCommand("list", "List locks", args(0, 0))
	return withRun(c, func(ctx context.Context, _ []string) error {
		r, err := e.locks(ctx, *all)
		if err != nil {
			return err
		}
		head := []string{"ID", "KIND", "TARGET", "UNTIL", "REASON", "BY"}
		row := func(l client.Lock) []string {
			return []string{l.ID, l.Kind, l.Target, lockEnd(l), l.Reason, l.Maker}
		}
		if *all {
			return listOf(r.api().ListAllLocks(ctx)).print(e, head, row)
		}
		return listOf(r.api().ListLocks(ctx, r.org)).print(e, head, row)
	})
}

func lockDelete(e *env, all *bool) *cobra.Command {
	c := newCommand("delete ID", "Lift a lock", args(1, 1))
	return withRun(c, func(ctx context.Context, a []string) error {
		r, err := e.locks(ctx, *all)
		if err != nil {
			return err
		}
		if *all {
			err = r.api().DeleteLockOfAll(ctx, a[0])
		} else {
			err = r.api().DeleteLock(ctx, r.org, a[0])
		}
		if err != nil {
			return err
		}
		return e.done("Deleted lock %s.", a[0])
	})
}
