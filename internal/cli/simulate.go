package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/integration/simulate"
)

func simulateCommand(e *env) *cobra.Command {
	var remove bool
	var broker string
	var meters int
	c := newCommand("simulate", "Run a simulated fleet of 40 devices, with history, an alarm and a dashboard", args(0, 0))
	c.Long = "Run a simulated fleet of 40 cold rooms, freezers, meters and trucks over real MQTT connections.\n\n" +
		"It lives in an organisation of its own, which is deleted when you press Ctrl-C. If the command is\n" +
		"killed, the next run or --remove deletes it. You must be an administrator of the server."
	c.Flags().BoolVar(&remove, "remove", false, "only remove a simulated fleet, also one that is running")
	c.Flags().StringVar(&broker, "broker", "", "the MQTT address, as host:port (default: $KEEPMQ_BROKER, else where you are signed in)")
	c.Flags().IntVar(&meters, "devices", 0, "instead, run this many meters with five channels each, behind gateways")
	return withRun(c, func(ctx context.Context, _ []string) error {
		if e.org != "" {
			return usage(c, "the fleet gets an organisation of its own; leave out --org")
		}
		if c.Flags().Changed("devices") && (meters < 1 || meters > simulate.MaxMeters) {
			return usage(c, "--devices must be from 1 to %d", simulate.MaxMeters)
		}
		r, err := e.remote()
		if err != nil {
			return err
		}
		if err := r.signedIn(); err != nil {
			return err
		}
		if err := e.removeSimulations(ctx, r, remove); err != nil || remove {
			return refusalAlone(err)
		}
		return refusalAlone(e.simulate(ctx, r, first(broker, e.getenv("KEEPMQ_BROKER"), r.broker), meters))
	})
}

// removeSimulations removes the remains of earlier runs. It refuses to remove a running fleet, unless asked is set.
func (e *env) removeSimulations(ctx context.Context, r *remote, asked bool) error {
	api := r.bareAPI()
	me, err := api.GetMe(ctx)
	if err != nil {
		return err
	}
	if !me.Admin {
		return hint("ask an administrator, or start a server of your own with: keepmq serve",
			"the fleet needs an organisation of its own, which only an administrator of the server may create")
	}
	orgs, err := simulate.Find(ctx, api)
	if err != nil {
		return err
	}
	if asked && len(orgs) == 0 {
		return e.done("There is no simulated fleet.")
	}
	for _, org := range orgs {
		running, err := simulate.Running(ctx, api, org)
		if err != nil {
			return err
		}
		if running && !asked {
			return hint("to end it: keepmq simulate --remove", "a simulated fleet is already running in organisation %s", org)
		}
		if err := e.removeSimulation(ctx, r, org); err != nil {
			return err
		}
	}
	return nil
}

func (e *env) removeSimulation(ctx context.Context, r *remote, org string) error {
	err := simulate.Remove(ctx, r.bareAPI(), org)
	if errors.Is(err, simulate.ErrKept) {
		e.note("Note: %v. To delete it anyway: keepmq org delete %s", err, org)
		return nil
	}
	if err != nil {
		return hint("when the server answers again, run: keepmq simulate --remove", "%w", err)
	}
	e.forgetDefaultOrg(r, org)
	e.note("Removed the simulated fleet, organisation %s.", org)
	return nil
}

// simulate runs a fleet until ctx ends, and then removes it.
func (e *env) simulate(ctx context.Context, r *remote, broker string, meters int) error {
	e.keepDefaultOrg(ctx, r)
	if meters > 0 {
		e.note("Registering %d meters, which will each report every %v…", meters, simulate.MeterInterval(meters))
	} else {
		e.note("Creating the fleet and a day of its history…")
	}
	progress, warnings := rate.Sometimes{Interval: 5 * time.Second}, rate.Sometimes{Interval: time.Minute}
	s, err := simulate.Create(ctx, simulate.Config{
		API: r.bareAPI(), Broker: broker, TLS: r.tls, Meters: meters,
		Progress: func(n int) { progress.Do(func() { e.note("%d of %d are registered", n, meters) }) },
		Warn: func(err error) {
			warnings.Do(func() { e.note("A gateway could not report, and will try again: %v", err) })
		},
	})
	if err != nil {
		return err
	}
	err = s.Run(ctx, func() {
		started := map[string]any{"org": s.Org, "devices": s.Devices(), "dashboard": s.Dashboard}
		// If the output is closed, the fleet runs and is removed all the same.
		_ = e.result(started, func() error {
			return e.facts("Organisation", fmt.Sprintf("%s, %s", s.Org, simulate.OrgName), "Dashboard", s.Dashboard,
				"Try", "keepmq alarm list --org "+s.Org)
		})
		e.note("%d devices are running. Press Ctrl-C to remove them again.", s.Devices())
	})
	if errors.Is(err, simulate.ErrRemoved) {
		e.note("Stopping: %v.", err)
		return nil
	}
	if err != nil {
		err = hint("is that the server's MQTT address? Give another with --broker", "%w", err)
	}
	return errors.Join(err, e.removeSimulation(context.WithoutCancel(ctx), r, s.Org))
}
