package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	keepmqapi "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/sleep"
	"github.com/keepmq/keepmq/internal/integration/simulate"
)

func (b *bench) setFleets(list string) error {
	b.fleets = nil
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1000 || n%1000 != 0 || n > simulate.MaxMeters {
			return fmt.Errorf("%q must be a multiple of 1000, up to %d", text, simulate.MaxMeters)
		}
		b.fleets = append(b.fleets, n)
	}
	return nil
}

// millionRow builds the fleet of keepmq simulate --devices in each size, and does an operator's daily jobs on it.
// The sizes are the columns, so the ratios say how each job grows. Each job checks its result.
func millionRow(ctx context.Context, b *bench, r *Result) error {
	return b.each(ctx, r, onlyOurs, func(p Peer) error {
		for _, size := range b.fleets {
			r.Peers = append(r.Peers, strconv.Itoa(size))
			err := b.withBackups(ctx, p, func(k backups) error {
				f := &largeFleet{backups: k, size: size, result: r, progress: b.stderr}
				return f.run(ctx)
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// A largeFleet is one organisation of meters on a server of its own.
type largeFleet struct {
	backups
	size     int
	result   *Result
	progress io.Writer

	rest    *keepmqapi.Client
	meters  *simulate.Meters
	markers int           // events that were sent to see how far the recorder is
	slowest time.Duration // the longest time that a change of a device took during a job
}

// A fleetStep is something to measure.
type fleetStep struct {
	name string
	do   func(context.Context) error
}

func (f *largeFleet) add(measure string, value float64) {
	f.result.add(measure, strconv.Itoa(f.size), value)
	fmt.Fprintf(f.progress, "\n  %d: %s: %.4g", f.size, measure, value)
}

// measure runs some steps. One that fails is noted, and the others go on.
func (f *largeFleet) measure(ctx context.Context, how func(context.Context, fleetStep) error, steps ...fleetStep) {
	for _, step := range steps {
		if err := how(ctx, step); err != nil {
			f.result.failed(f.Peer.Name(), fmt.Errorf("%d devices: %s: %w", f.size, step.name, err))
			fmt.Fprintf(f.progress, "\n  %d: %s: %v", f.size, step.name, err)
		}
	}
}

// address points the clients at the running server.
func (f *largeFleet) address() simulate.Config {
	f.api.client.Timeout = time.Minute
	f.rest = &keepmqapi.Client{Server: strings.TrimSuffix(f.api.base, "/api/v1"), Token: f.api.token.Reveal(), HTTP: f.api.client}
	return simulate.Config{API: f.rest, Broker: f.Addr, TLS: f.TLS}
}

func (f *largeFleet) run(ctx context.Context) error {
	if err := f.createOrg(ctx); err != nil {
		return err
	}
	if err := f.job(ctx, fleetStep{"register", f.register}); err != nil {
		return err
	}
	defer f.meters.Close()
	f.measure(ctx, f.job, f.reportingJobs()...)
	f.measure(ctx, f.request, f.requests()...)
	if err := f.addMemory("peak memory of the reporting fleet, MiB"); err != nil {
		return err
	}
	f.measure(ctx, f.job, f.operatorJobs()...)
	if err := f.addMemory("peak memory with all jobs, MiB"); err != nil {
		return err
	}
	plain, err := f.plainArchive(ctx)
	if err != nil {
		return err
	}
	f.add("tar, zstd and age instead of the backup, s", plain.Seconds())
	f.add("slowest change of another device meanwhile, ms", float64(f.slowest.Milliseconds()))
	return f.restart(ctx)
}

// createOrg makes the organisation with one spare device. It lifts Watson's message rates, or a round of events would take minutes.
func (f *largeFleet) createOrg(ctx context.Context) error {
	f.address()
	org, err := f.rest.CreateOrg(ctx, keepmqapi.NewOrg{Name: "meters"})
	if err != nil {
		return err
	}
	f.org = org.ID
	if _, err := f.rest.PresetLimits(ctx, f.org, keepmqapi.LimitPreset{Name: "installation"}); err != nil {
		return err
	}
	if _, err := f.rest.CreateType(ctx, f.org, keepmqapi.NewDeviceType{ID: "spare"}); err != nil {
		return err
	}
	_, err = f.rest.CreateDevice(ctx, f.org, keepmqapi.NewDevice{Type: "spare", ID: "spare"})
	return err
}

func (f *largeFleet) addMemory(measure string) error {
	peak, err := peakMemory(f.proc.cmd.Process.Pid)
	f.add(measure, float64(peak>>20))
	return err
}

// job measures work on the whole fleet, and how long it takes meanwhile to change the spare device.
func (f *largeFleet) job(ctx context.Context, step fleetStep) error {
	before, err := f.Usage()
	if err != nil {
		return err
	}
	during, done := context.WithCancel(ctx)
	var changing errgroup.Group
	var slowest time.Duration
	changing.Go(func() (err error) {
		slowest, err = f.changeSpare(ctx, during)
		return err
	})
	start := time.Now()
	err = step.do(ctx)
	elapsed := time.Since(start)
	done()
	if err := errors.Join(err, changing.Wait()); err != nil {
		return err
	}
	f.slowest = max(f.slowest, slowest)
	after, err := f.Usage()
	f.add(step.name+", CPU s", (after.cpu() - before.cpu()).Seconds())
	f.add(step.name+", s", elapsed.Seconds())
	fmt.Fprintf(f.progress, " (%d MiB, slowest change %v)", after.Resident>>20, slowest.Round(time.Millisecond))
	return err
}

// changeSpare updates the spare device's description twice a second until during ends. A revocation would wait as long for the database.
func (f *largeFleet) changeSpare(ctx, during context.Context) (slowest time.Duration, err error) {
	for err == nil && sleep.For(during, 500*time.Millisecond) {
		start := time.Now()
		change := keepmqapi.DeviceChange{Metadata: map[string]any{"at": start}}
		err = f.api.call(ctx, http.MethodPatch, "/orgs/"+f.org+"/devices/spare/spare", change, new(any))
		slowest = max(slowest, time.Since(start))
	}
	return slowest, err
}

// request measures the median time of an answer.
func (f *largeFleet) request(ctx context.Context, step fleetStep) error {
	var times []time.Duration
	for began := time.Now(); len(times) < 3 || len(times) < 51 && time.Since(began) < 5*time.Second; {
		start := time.Now()
		if err := step.do(ctx); err != nil {
			return err
		}
		times = append(times, time.Since(start))
	}
	slices.Sort(times)
	f.add(step.name+", ms", float64(times[len(times)/2].Microseconds())/1000)
	return nil
}

// restart kills the server, and measures from its start until each part works again.
func (f *largeFleet) restart(ctx context.Context) error {
	f.proc.kill()
	f.meters.Close()
	start := time.Now()
	if err := f.again(ctx); err != nil {
		return err
	}
	f.meters.Config = f.address()
	sinceStart := func(ctx context.Context, step fleetStep) error {
		if err := step.do(ctx); err != nil {
			return err
		}
		f.add("from a restart to "+step.name+", s", time.Since(start).Seconds())
		return nil
	}
	f.measure(ctx, sinceStart,
		fleetStep{"the first page", f.page(keepmqapi.ListDevicesQuery{Limit: 50})},
		fleetStep{"the first recorded reading", func(ctx context.Context) error { return f.awaitRecorder(ctx, cool) }},
		fleetStep{"the first search", f.search})
	return nil
}

// pollUntil asks until the answer is true, less often as time passes.
func pollUntil(ctx context.Context, ask func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Minute)
	defer cancel()
	for start := time.Now(); ; {
		done, err := ask()
		if done || err != nil {
			return err
		}
		if err := pause(ctx, 20*time.Millisecond+time.Since(start)/50); err != nil {
			return err
		}
	}
}
