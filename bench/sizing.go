package main

import (
	"context"
	"fmt"
	"time"
)

// The sizing row watches fleets at a usual pace, at which few events share a sync.
const (
	sizingEvery  = 10 * time.Second
	sizingRounds = 4
)

func sizingRow(ctx context.Context, b *bench, r *Result) error {
	return b.each(ctx, r, onlyOurs, func(p Peer) error {
		for _, devices := range []int{1000, 10_000} {
			if err := b.ownSite(ctx, p, devices, true, func(s *site) error { return s.measureSize(ctx, r) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// measureSize reports the processor time and memory of a site, once its channels exist.
func (s *site) measureSize(ctx context.Context, r *Result) error {
	if err := s.sensors.sendEach(ctx, sizingEvery); err != nil {
		return err
	}
	fleet := fmt.Sprint(len(s.sensors.all), " devices: ")
	for range sizingRounds {
		before, err := s.cpu()
		if err != nil {
			return err
		}
		start := time.Now()
		if err := s.sensors.sendEach(ctx, sizingEvery); err != nil {
			return err
		}
		used, err := readUsage(s.processes[0].cmd.Process.Pid)
		if err != nil {
			return err
		}
		r.add(fleet+"% of a core", s.name, 100*(used.cpu()-before).Seconds()/time.Since(start).Seconds())
		r.add(fleet+"memory, MiB", s.name, float64(used.Resident>>20))
	}
	return s.awaitRecorded(ctx)
}
