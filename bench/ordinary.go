package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
)

// reportEvery is the pace of a device on an ordinary day.
const reportEvery = 10 * time.Second

// The measures that the rows habit compare with those of other rows.
const (
	coreShare    = "% of a core"
	writtenDaily = "written, GB a day"
	cpuPerReport = "CPU per report, µs"
)

// ordinaryRows measure fleets at their own pace, at which few events arrive together.
func ordinaryRows() []row {
	return []row{
		{"ordinary-0", "a server without clients", ordinaryRow(0)},
		{"ordinary-50", "50 devices, an event every ten seconds", ordinaryRow(50)},
		{"ordinary-5000", "5,000 devices, an event every ten seconds", ordinaryRow(5000)},
		{"ordinary-cluster-50", "three nodes, 50 devices", habitRow(siteSpec{devices: 50}, true)},
		{"ordinary-cluster-5000", "three nodes, 5,000 devices", habitRow(siteSpec{devices: 5000}, true)},
	}
}

// ordinaryRow measures one site at a time, because concurrent sites would share the counters of the disk.
func ordinaryRow(devices int) func(context.Context, *bench, *Result) error {
	return func(ctx context.Context, b *bench, r *Result) error {
		measure := func(s *site) error { return b.measureOrdinary(ctx, r, s) }
		err := b.each(ctx, r, isSingleServer, func(p Peer) error {
			return b.ownSite(ctx, p, siteSpec{devices: devices, history: true}, measure)
		})
		if err != nil || devices == 0 {
			return err
		}
		err = b.each(ctx, r, onlyOurs, func(p Peer) error { return b.ownSite(ctx, p, siteSpec{devices: devices}, measure) })
		if err != nil || !b.hasPeer(mosquitto{}.Name()) {
			return err
		}
		return b.stackSite(ctx, devices, measure)
	}
}

// isSingleServer reports whether p is this build of KeepMQ, or the baseline.
func isSingleServer(p Peer) bool {
	_, ok := p.(keepmq)
	return ok
}

// measureOrdinary lets the sensors report, records the cost to the site's servers, and checks that nothing was lost.
// A warm-up keeps logins and new channels out of the measurement.
func (b *bench) measureOrdinary(ctx context.Context, r *Result, s *site) error {
	r.Peers = append(r.Peers, s.name)
	if _, err := s.report(ctx, b.settle, b.period); err != nil {
		return err
	}
	if b.profile != "" {
		for _, p := range s.processes {
			fmt.Fprintf(b.stderr, "\nmeasuring %s %s: pid %d, data %s\n", r.Name, s.name, p.cmd.Process.Pid, filepath.Join(p.cmd.Dir, "data"))
		}
	}
	measure := b.measureReports
	if s.spec.probe != nil {
		measure = b.measureWithProbe
	}
	if err := measure(ctx, r, s); err != nil {
		return err
	}
	return s.verify(ctx)
}

// measureWithProbe is measureReports while the site's probe runs.
func (b *bench) measureWithProbe(ctx context.Context, r *Result, s *site) error {
	c, err := s.connectNew(ctx, 0, newDevice{Type: "sensor", ID: probeID})
	if err != nil {
		return err
	}
	defer closeAll([]*client{c})
	done := make(chan struct{})
	var probing errgroup.Group
	probing.Go(func() error {
		// The probe writes to r only after done is closed.
		return s.spec.probe(ctx, probe{site: s, c: c, period: b.period, done: done}, r)
	})
	err = b.measureReports(ctx, r, s)
	close(done)
	return errors.Join(err, probing.Wait())
}

// measureReports has the sensors report for about b.ordinary, and notes the cost and the latencies.
func (b *bench) measureReports(ctx context.Context, r *Result, s *site) error {
	latencies := s.latencies()
	for _, l := range latencies {
		l.timings.take() // those of the warm-up
	}
	reportsBefore := s.sensors.reports.Load()
	diskBefore, err := b.diskUse(os.TempDir())
	if err != nil {
		return err
	}
	before, err := s.usage()
	if err != nil {
		return err
	}
	start := time.Now()
	resident, err := s.report(ctx, b.ordinary, b.period)
	if err != nil {
		return err
	}
	elapsed := time.Since(start)
	after, err := s.usage()
	if err != nil {
		return err
	}
	disk, err := b.diskUse(os.TempDir())
	if err != nil {
		return err
	}
	cpu := after.cpu() - before.cpu()
	syncs := float64(disk.flushes - diskBefore.flushes)
	reports := float64(s.sensors.reports.Load() - reportsBefore)
	r.add(coreShare, s.name, 100*cpu.Seconds()/elapsed.Seconds())
	r.add(writtenDaily, s.name, float64(disk.written-diskBefore.written)/1e9*24/elapsed.Hours())
	r.add("memory, MiB", s.name, median(resident))
	r.add("syncs a second", s.name, syncs/elapsed.Seconds())
	if reports > 0 {
		r.add("syncs an event", s.name, syncs/reports)
	}
	if s.spec.connectsForEachReport() {
		r.add(cpuPerReport, s.name, float64(cpu.Microseconds())/reports)
	}
	for _, l := range latencies {
		r.addPercentiles(l.measure, s.name, l.timings)
	}
	return nil
}

// A siteLatency is one kind of waiting time that a site collects.
type siteLatency struct {
	measure string
	timings *timings
}

func (s *site) latencies() []siteLatency {
	all := []siteLatency{{"PUBACK", &s.sensors.ackWaits}, {"dial to PUBACK", &s.sensors.connectWaits}}
	if s.backEnds != nil {
		all = append(all, siteLatency{"delivery", &s.backEnds.waits})
	}
	return all
}

// report has the sensors report for the whole periods in d, and at least one.
// It returns the servers' resident memory in MiB after each period.
func (s *site) report(ctx context.Context, d, period time.Duration) (resident []float64, _ error) {
	for range max(d/period, 1) {
		if err := s.sensors.sendEach(period); err != nil {
			return nil, err
		}
		used, err := s.usage()
		if err != nil {
			return nil, err
		}
		resident = append(resident, float64(used.Resident>>20))
	}
	return resident, s.sensors.drain(ctx)
}
