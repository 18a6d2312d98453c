package main

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// The mapping row: 2,000 devices send five-field JSON events with QoS 1.
const (
	mappedDevices  = 2000
	mappedChannels = 5
	mappedEvents   = 25 // of each device in one round

	mappedName  = "KeepMQ"
	byTopicName = "without a mapping"
)

// mappingRow compares the CPU time of a message that is recorded for a mapped device with
// that of the same message, recorded by its topic.
func mappingRow(ctx context.Context, b *bench, r *Result) error {
	r.Peers = []string{mappedName, byTopicName}
	return b.each(ctx, r, func(p Peer) bool { return p.Name() == keepmq{}.Name() }, func(p Peer) error {
		return b.fresh(ctx, p, "", func(mapped *Broker) error {
			return b.fresh(ctx, p, "", func(byTopic *Broker) error {
				return b.mappingRounds(ctx, r, mapped, byTopic)
			})
		})
	})
}

func (b *bench) mappingRounds(ctx context.Context, r *Result, mapped, byTopic *Broker) error {
	meter := map[string]any{"id": "meter", "mapping": map[string]any{"events": []string{"site/+/{device}/data"}, "register": mappedDevices}}
	if err := mapped.api.post(ctx, "/orgs/"+mapped.org+"/types", meter, new(any)); err != nil {
		return err
	}
	sites := []*siteRecorder{
		{name: mappedName, Broker: mapped, source: "meter:d%d"},
		{name: byTopicName, Broker: byTopic, source: "site/hall/d%d/data"},
	}
	for _, s := range sites {
		if err := s.start(ctx); err != nil {
			return err
		}
		defer closeAll([]*client{s.c})
	}
	for round := range 3 * b.rounds {
		for i := range sites {
			s := sites[(i+round)%len(sites)]
			perMessage, err := s.round(ctx)
			if err != nil {
				return err
			}
			r.add("CPU per recorded message, µs", s.name, perMessage)
		}
	}
	return nil
}

// A siteRecorder sends events on a fleet's own topics.
type siteRecorder struct {
	*Broker
	name   string
	source string // the format of a device's name in the history
	c      *client
}

// start connects, and warms the server up with the devices and their channels.
func (s *siteRecorder) start(ctx context.Context) (err error) {
	err = s.api.call(ctx, http.MethodPatch, "/orgs/"+s.org+"/recording", map[string]any{"enabled": true}, new(any))
	if err != nil {
		return err
	}
	s.c, err = s.dial(ctx, 0, "site", true)
	if err != nil {
		return err
	}
	_, err = s.round(ctx)
	return err
}

// round returns the server's CPU time for each message, in microseconds, until all are recorded.
func (s *siteRecorder) round(ctx context.Context) (float64, error) {
	before, err := s.Usage()
	if err != nil {
		return 0, err
	}
	if err := sendWalks(ctx, s, 0, mappedDevices, mappedChannels, mappedEvents, 25*time.Millisecond); err != nil {
		return 0, err
	}
	after, err := s.Usage()
	return float64((after.cpu() - before.cpu()).Microseconds()) / (mappedDevices * mappedEvents), err
}

func (s *siteRecorder) send(_ context.Context, events []event) error {
	return publishEvents(s.c, "site/hall/d%d/data", events)
}

func (s *siteRecorder) settle(ctx context.Context, last event) error {
	for {
		var l struct {
			Items []struct{ Last struct{ Time time.Time } }
		}
		path := fmt.Sprintf("/orgs/%s/channels?device="+s.source, s.org, last.device)
		err := s.api.call(ctx, http.MethodGet, path, nil, &l) // at first, the device is unknown
		if err == nil && len(l.Items) > 0 && l.Items[0].Last.Time.UnixMilli() >= last.at {
			return nil
		}
		if err := pause(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}
