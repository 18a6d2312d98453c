package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// The columns that the rows of recorded events have besides that for KeepMQ with a new organisation's settings.
const (
	historyOffName = "history off"
	stackName      = "Mosquitto + VictoriaMetrics"
)

// recordedRoundFactor is how many usual rounds one round of recorded events takes,
// so that it includes flushes and compactions.
const recordedRoundFactor = 8

// recordedRow compares the CPU time of an event that is recorded with that of one that is not,
// and with that of the same event in Mosquitto, a forwarder and VictoriaMetrics.
func recordedRow(ctx context.Context, b *bench, r *Result) error {
	r.Peers = []string{keepmq{}.Name(), historyOffName, stackName}
	return b.each(ctx, r, onlyOurs, func(p Peer) error {
		return b.ownSite(ctx, p, siteSpec{devices: sensorCount, history: true}, func(on *site) error {
			return b.ownSite(ctx, p, siteSpec{devices: sensorCount}, func(off *site) error {
				if !b.hasPeer(mosquitto{}.Name()) {
					return b.recordedRounds(ctx, r, on, off)
				}
				return b.stackSite(ctx, sensorCount, func(stack *site) error { return b.recordedRounds(ctx, r, on, off, stack) })
			})
		})
	})
}

// formulaRow compares the CPU time of a recorded event without a formula, with one that needs only the event, and with one that looks back.
func formulaRow(ctx context.Context, b *bench, r *Result) error {
	const sumName, rateName = "with a sum", "with a rate"
	r.Peers = []string{keepmq{}.Name(), sumName, rateName}
	spec := func(formula string) siteSpec { return siteSpec{devices: sensorCount, history: true, formula: formula} }
	return b.each(ctx, r, onlyOurs, func(p Peer) error {
		return b.ownSite(ctx, p, spec(""), func(plain *site) error {
			return b.ownSite(ctx, p, spec("temperature + humidity + pressure"), func(sum *site) error {
				return b.ownSite(ctx, p, spec("(pressure - $previous(pressure)) / ($since(pressure) + 1)"), func(rate *site) error {
					sum.name, rate.name = sumName, rateName
					return b.recordedRounds(ctx, r, plain, sum, rate)
				})
			})
		})
	})
}

// recordedClusterRow measures that load on one server and on three nodes, without and with partitions.
// Only one site runs at a time, because an idle cluster takes CPU time too.
func recordedClusterRow(ctx context.Context, b *bench, r *Result) error {
	for _, layout := range []struct {
		name       string
		cluster    bool
		partitions int
	}{{"one server", false, 0}, {"three nodes", true, 0}, {"six partitions", true, 6}} {
		err := b.each(ctx, r, isSingleServer, func(p Peer) error {
			build := p.Name()
			if layout.cluster {
				p = cluster{p.(keepmq)}
			}
			spec := siteSpec{devices: sensorCount, history: true, partitions: layout.partitions}
			return b.ownSite(ctx, p, spec, func(s *site) error {
				s.name, s.prefix = build, layout.name+": "
				return b.recordedRounds(ctx, r, s)
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) hasPeer(name string) bool {
	for _, p := range b.peers {
		if p.Name() == name {
			return true
		}
	}
	return false
}

func (b *bench) recordedRounds(ctx context.Context, r *Result, sites ...*site) error {
	for _, s := range sites {
		if _, err := s.round(ctx, warmUp); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	for n := range b.rounds {
		for i := range sites {
			s := sites[(i+n)%len(sites)]
			m, err := s.round(ctx, recordedRoundFactor*b.seconds)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			r.add(s.prefix+"CPU per event, µs", s.name, m.perMessage())
			r.add(s.prefix+"events per second", s.name, m.rate())
		}
	}
	return nil
}

// sustainedRow compares the peak memory of the same load, with history on and off. Without
// history the peak comes within seconds, so a tenth of the time is enough.
func sustainedRow(ctx context.Context, b *bench, r *Result) error {
	r.Peers = []string{keepmq{}.Name(), historyOffName}
	return b.each(ctx, r, onlyOurs, func(p Peer) error {
		err := b.ownSite(ctx, p, siteSpec{devices: sensorCount, history: true}, func(s *site) error { return s.sustain(ctx, r, b.sustain) })
		if err != nil {
			return err
		}
		return b.ownSite(ctx, p, siteSpec{devices: sensorCount}, func(s *site) error { return s.sustain(ctx, r, b.sustain/10) })
	})
}

func (s *site) sustain(ctx context.Context, r *Result, d time.Duration) error {
	m, err := s.round(ctx, d)
	if err != nil {
		return err
	}
	peak, err := peakMemory(s.processes[0].cmd.Process.Pid)
	if err != nil {
		return err
	}
	r.add("peak memory, MiB", s.name, float64(peak>>20))
	r.add("CPU per event, µs", s.name, m.perMessage())
	r.add("events per second", s.name, m.rate())
	return nil
}

// round sends events for a while. It measures the servers until all are recorded and flushed.
func (s *site) round(ctx context.Context, d time.Duration) (round, error) {
	before, err := s.usage()
	if err != nil {
		return round{}, err
	}
	start := time.Now()
	events, err := s.sensors.saturate(ctx, d)
	if err != nil {
		return round{}, err
	}
	if s.count != nil {
		if err := s.awaitRecorded(ctx); err != nil {
			return round{}, err
		}
	}
	elapsed := time.Since(start)
	after, err := s.usage()
	return round{elapsed: elapsed, cpu: after.cpu() - before.cpu(), delivered: events}, err
}

// awaitRecorded has the first sensor send one more event, and waits until all of its events are
// recorded. Events are recorded in order, so then all others are too.
func (s *site) awaitRecorded(ctx context.Context) error {
	want, err := s.sensors.sendLast(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	for {
		got, err := s.count(ctx)
		if err == nil && got > want {
			return fmt.Errorf("%d events of a device are recorded, but it sent %d", got, want)
		}
		if err == nil && got == want {
			return s.flush(ctx)
		}
		if ended := pause(ctx, 200*time.Millisecond); ended != nil {
			return fmt.Errorf("%d of a device's %d events are recorded: %w", got, want, errors.Join(ended, err))
		}
	}
}

// usage returns the processor time and memory of the site's servers together.
func (s *site) usage() (sum usage, _ error) {
	for _, p := range s.processes {
		used, err := readUsage(p.cmd.Process.Pid)
		if err != nil {
			return usage{}, err
		}
		sum.User += used.User
		sum.System += used.System
		sum.Resident += used.Resident
	}
	return sum, nil
}

// countReadings returns how many readings the first sensor's first channel has.
func countReadings(ctx context.Context, a *api, org string) (n int64, err error) {
	var l struct{ Items []struct{ Count int64 } }
	err = a.call(ctx, http.MethodGet, "/orgs/"+org+"/readings?device=sensor:d0&step=3600&channel="+sensorFields[0], nil, &l)
	for _, hour := range l.Items {
		n += hour.Count
	}
	return n, err
}
