package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

// reportEvery is the pace of a device on an ordinary day.
const reportEvery = 10 * time.Second

// settleReports is how often each device reports before the measurement, which leaves out logins and new channels.
const settleReports = 2

// ordinaryRows measure fleets at their own pace, at which few events arrive together.
func ordinaryRows() []row {
	return []row{
		{"ordinary-0", "a server without clients", ordinaryRow(0)},
		{"ordinary-50", "50 devices, an event every ten seconds", ordinaryRow(50)},
		{"ordinary-5000", "5,000 devices, an event every ten seconds", ordinaryRow(5000)},
		{"ordinary-cluster-50", "three nodes, 50 devices", ordinaryClusterRow(50)},
		{"ordinary-cluster-5000", "three nodes, 5,000 devices", ordinaryClusterRow(5000)},
	}
}

// ordinaryRow measures one site at a time, because they would share the counters of the disk.
func ordinaryRow(devices int) func(context.Context, *bench, *Result) error {
	return func(ctx context.Context, b *bench, r *Result) error {
		measure := func(s *site) error { return s.measureOrdinary(ctx, r, b.ordinary) }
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

func ordinaryClusterRow(devices int) func(context.Context, *bench, *Result) error {
	return func(ctx context.Context, b *bench, r *Result) error {
		return b.each(ctx, r, isSingleServer, func(p Peer) error {
			return b.ownSite(ctx, cluster{p.(keepmq)}, siteSpec{devices: devices, history: true}, func(s *site) error {
				s.name = p.Name()
				return s.measureOrdinary(ctx, r, b.ordinary)
			})
		})
	}
}

// isSingleServer reports whether p is this build of KeepMQ, or the baseline.
func isSingleServer(p Peer) bool {
	_, ok := p.(keepmq)
	return ok
}

// measureOrdinary has the sensors report for about d, and notes what that costs the site's servers.
func (s *site) measureOrdinary(ctx context.Context, r *Result, d time.Duration) error {
	r.Peers = append(r.Peers, s.name)
	if _, err := s.report(ctx, settleReports); err != nil {
		return err
	}
	s.sensors.takeWaits()
	diskBefore, err := readDiskUse(os.TempDir())
	if err != nil {
		return err
	}
	before, err := s.usage()
	if err != nil {
		return err
	}
	start := time.Now()
	resident, err := s.report(ctx, max(int(d/reportEvery), 1))
	if err != nil {
		return err
	}
	elapsed := time.Since(start)
	after, err := s.usage()
	if err != nil {
		return err
	}
	disk, err := readDiskUse(os.TempDir())
	if err != nil {
		return err
	}
	r.add("% of a core", s.name, 100*(after.cpu()-before.cpu()).Seconds()/elapsed.Seconds())
	r.add("written, GB a day", s.name, float64(disk.written-diskBefore.written)/1e9*24/elapsed.Hours())
	r.add("memory, MiB", s.name, median(resident))
	waits := s.sensors.takeWaits()
	if len(waits) == 0 {
		return nil
	}
	r.add("syncs an event", s.name, float64(disk.flushes-diskBefore.flushes)/float64(len(waits)))
	slices.Sort(waits)
	for _, p := range []float64{50, 99} {
		r.add(fmt.Sprintf("PUBACK p%v, ms", p), s.name, float64(percentile(waits, p/100))/float64(time.Millisecond))
	}
	if s.count == nil {
		return nil
	}
	return s.awaitRecorded(ctx)
}

// report has each sensor send n events. It returns the servers' resident memory in MiB after each period.
func (s *site) report(ctx context.Context, n int) (resident []float64, _ error) {
	for range n {
		if err := s.sensors.sendEach(reportEvery); err != nil {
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
