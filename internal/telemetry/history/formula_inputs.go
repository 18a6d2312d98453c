package history

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	inputsAtOnce  = 100 // devices in one call
	parallelReads = 4   // which hide the round trips of a cluster
)

// An inputRequest asks for the data that formulas need about a device.
type inputRequest struct {
	Source   string
	Channels []string
	Metadata bool
}

type deviceInputs struct {
	Latest   []formula.Sample // of each channel
	Metadata string           // the owner's, as JSON
}

func (r *recorder) readInputs(ctx context.Context, requests []inputRequest) ([]deviceInputs, error) {
	ctx = iam.ForOrg(ctx, r.org)
	answers := make([]deviceInputs, len(requests))
	var described []string
	var reads errgroup.Group
	reads.SetLimit(parallelReads)
	for i, request := range requests {
		if request.Metadata {
			described = append(described, request.Source)
		}
		answers[i].Latest = make([]formula.Sample, len(request.Channels))
		for slot, channel := range request.Channels {
			reads.Go(func() (err error) {
				answers[i].Latest[slot], err = r.s.latestSample(ctx, r.org, tsdb.Name{Source: request.Source, Channel: channel})
				return err
			})
		}
	}
	facts, err := devices.ReadFacts(ctx, r.s.DB, r.org, described...)
	for i, request := range requests {
		if f := facts[request.Source]; f != nil {
			answers[i].Metadata = f.Metadata.JSON
		}
	}
	return answers, errors.Join(err, reads.Wait())
}

// latestSample returns a channel's latest reading, also if that has expired, and whether a bad one has followed it.
func (s *Service) latestSample(ctx context.Context, org auth.OrgID, name tsdb.Name) (latest formula.Sample, err error) {
	_, err = s.Store.Read(ctx, org, name, func(v tsdb.View) (err error) {
		latest, err = sampleBefore(v, math.MaxInt64)
		return err
	})
	if err != nil {
		return latest, err
	}
	name.Channel = formula.FailureChannel(name.Channel)
	_, err = s.Store.Read(ctx, org, name, func(v tsdb.View) error {
		failure, err := sampleBefore(v, math.MaxInt64)
		latest = withFailure(latest, failure)
		return err
	})
	return latest, err
}

// withFailure returns a sample with the last one of its formula.FailureChannel, if that is later.
func withFailure(s, failure formula.Sample) formula.Sample {
	if failure.Time > s.Time || failure.Time == s.Time && failure.Order > s.Order {
		s.FailedAt = failure.Time
	}
	return s
}

// sampleBefore returns a channel's last reading before some time, with the rhythm of the few before it. It searches in spans that grow.
func sampleBefore(v tsdb.View, end int64) (s formula.Sample, err error) {
	const enough, most, lookBack = 9, 32, 7 * dayMillis
	last, hasReadings, err := v.Last()
	if err != nil {
		return s, err
	}
	live, isLive, err := v.Live()
	if err != nil {
		return s, err
	}
	var recent []tsdb.Point
	for to, span := min(end, last.Time+1), time.Minute.Milliseconds(); hasReadings && to > 0; to, span = to-span, 16*span {
		var some []tsdb.Point
		err := v.Readings(max(to-span, 0), to, func(points []tsdb.Point) error {
			some = append(some[max(len(some)-most, 0):], points...)
			return nil
		})
		if err != nil {
			return s, err
		}
		recent = append(some, recent...)
		if len(recent) >= enough || len(recent) > 0 && recent[len(recent)-1].Time-(to-span) > lookBack {
			break
		}
	}
	switch {
	case len(recent) > 0:
	case hasReadings && last.Time < end: // it has expired
		recent = append(recent, last)
	case isLive && live.Time < end:
		recent = append(recent, live.Point())
	}
	for _, p := range recent[max(len(recent)-most, 0):] {
		s = s.FollowedBy(formula.SampleOf(p))
	}
	if isLive && live.Time == s.Time {
		s.Order = formula.OrderOf(live.Arrived)
	}
	return s, nil
}

func (r *recorder) registryVersion() uint64 { return r.deviceChanges.Load() }

// deviceWatcher is the devices.Watcher that tells recorders of changed metadata.
type deviceWatcher struct{ s *Service }

func (w deviceWatcher) DeviceChanged(org auth.OrgID, _ records.DeviceName) { w.OrgChanged(org) }

func (w deviceWatcher) OrgChanged(org auth.OrgID) {
	if r, running := w.s.running.Load(org); running {
		r.(*recorder).deviceChanges.Add(1)
	}
}

// historyChanged makes calculators read the latest readings again, after a change that did not come from them.
func (s *Service) historyChanged(org auth.OrgID) { s.meanings.Delete(org) }

// Inputs returns those channels of a device that the formula of one of its channels reads, and that formula.
func (r *Reader) Inputs(ctx context.Context, source, computed string) ([]Channel, *formula.Program, error) {
	channels, err := r.Channels(ctx, source)
	if err != nil {
		return nil, nil, err
	}
	declared, err := r.declared(ctx, channels)
	if err != nil {
		return nil, nil, err
	}
	displays := map[string]Display{}
	for name, d := range declared {
		displays[name.Channel] = d
	}
	program, err := formula.CompileOne(meaningsOf(displays), computed)
	if err != nil {
		return nil, nil, err
	}
	unread := func(c Channel) bool { return c.Channel == computed || !slices.Contains(program.Channels, c.Channel) }
	return slices.DeleteFunc(channels, unread), program, nil
}

// At returns the channel's last reading up to a time, and whether it has one.
func (c Channel) At(ctx context.Context, at int64) (p tsdb.Point, found bool, err error) {
	err = c.Read(ctx, func(v tsdb.View) error {
		s, err := sampleBefore(v, at+1)
		r := tsdb.Reading{Time: s.Time, Nanos: s.Nanos, Value: s.Number, Residue: s.Residue, Text: s.Text}
		p, found = r.Point(), s.Exists
		return err
	})
	return p, found, err
}
