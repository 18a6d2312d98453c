package history

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A tenureStore limits devices that were handed over to the periods that a viewer sees. Every query of a Reader goes through it.
//
// The readings stay in one channel, and their own times say whose they are. So late and imported readings reach the right
// customer, a hand-over may have a past date, and the owner sees the whole. Queries of a fleet read such devices one by one.
type tenureStore struct {
	tsdb.Database
	s      *Service
	viewer devices.Viewer
}

// storeFor returns the history as a viewer sees it.
func (s *Service) storeFor(v devices.Viewer) tsdb.Database {
	if v.SeesAll() {
		return s.Store
	}
	return tenureStore{s.Store, s, v}
}

func (t tenureStore) tenures(ctx context.Context, org auth.OrgID) (devices.Tenures, error) {
	return t.s.Devices.Tenures(ctx, org, t.viewer)
}

// Read implements tsdb.Database.
func (t tenureStore) Read(ctx context.Context, org auth.OrgID, name tsdb.Name, fn func(tsdb.View) error) (bool, error) {
	tenures, err := t.tenures(ctx, org)
	if err != nil {
		return false, err
	}
	periods, partly := tenures.Of(name.Source)
	if !partly {
		return t.Database.Read(ctx, org, name, fn)
	}
	isTotal, err := t.s.isRunningTotal(ctx, org, name)
	if err != nil {
		return false, err
	}
	spans := make([]tsdb.Span, len(periods))
	for i, p := range periods {
		spans[i] = tsdb.Span(p)
	}
	return t.Database.Read(ctx, org, name, func(whole tsdb.View) error {
		if !isTotal {
			return fn(tsdb.Within(whole, spans))
		}
		own, err := tsdb.Restarted(whole, spans)
		if err != nil {
			return err
		}
		return fn(own)
	})
}

// isRunningTotal reports whether a device's channel has a formula that adds to its own previous value.
func (s *Service) isRunningTotal(ctx context.Context, org auth.OrgID, name tsdb.Name) (bool, error) {
	all, err := s.Meanings(ctx, org)
	if err != nil {
		return false, err
	}
	channel, _ := reading.CutOriginLabels(name.Channel)
	p, noFormula := formula.CompileOne(all[records.SplitName(name.Source).Type], channel)
	return noFormula == nil && p.IsTotal(), nil
}

// Names implements tsdb.Database.
func (t tenureStore) Names(ctx context.Context, org auth.OrgID, source string) ([]tsdb.Name, error) {
	names, err := t.Database.Names(ctx, org, source)
	if err != nil {
		return nil, err
	}
	tenures, err := t.tenures(ctx, org)
	if err != nil {
		return nil, err
	}
	return t.withoutForeign(ctx, org, tenures, names)
}

// withoutForeign removes the channels that were recorded only before or only after each of the viewer's periods.
func (t tenureStore) withoutForeign(ctx context.Context, org auth.OrgID, tenures devices.Tenures, names []tsdb.Name) ([]tsdb.Name, error) {
	kept := names[:0]
	for _, name := range names {
		periods, partly := tenures.Of(name.Source)
		seen := !partly
		if partly {
			_, err := t.Database.Read(ctx, org, name, func(v tsdb.View) error {
				recorded, err := recordedTime(v)
				seen = periods.Overlap(recorded.From, recorded.To)
				return err
			})
			if err != nil {
				return nil, err
			}
		}
		if seen {
			kept = append(kept, name)
		}
	}
	return kept, nil
}

// recordedTime returns the time from a channel's first reading to its last, expired ones included.
func recordedTime(v tsdb.View) (tsdb.Span, error) {
	recorded := tsdb.Span{From: math.MaxInt64}
	include := func(points []tsdb.Point) {
		for _, p := range points {
			recorded.From, recorded.To = min(recorded.From, p.Time), max(recorded.To, p.Time+1)
		}
	}
	for at, grid := range map[int64]tsdb.Grid{0: {Step: 1, After: 1}, math.MaxInt64: {Step: 1, Before: 1}} {
		numbers, err := v.Aggregate(at, at, grid, 1)
		if err != nil {
			return recorded, err
		}
		include(numbers)
	}
	err := v.Readings(0, recorded.From, func(texts []tsdb.Point) error {
		include(texts)
		return errFound
	})
	if err != nil && !errors.Is(err, errFound) {
		return recorded, err
	}
	days, err := v.Aggregate(recorded.To, math.MaxInt64, tsdb.Grid{Step: dayMillis}, math.MaxInt) // a late reading may be older than aggregates
	if err != nil {
		return recorded, err
	}
	for _, day := range days {
		recorded.To = max(recorded.To, day.Time+1)
	}
	last, exists, err := v.Last()
	if exists {
		include([]tsdb.Point{last})
	}
	return recorded, err
}

// EachName implements tsdb.Database.
func (t tenureStore) EachName(ctx context.Context, org auth.OrgID, fn func([]tsdb.Name) error) error {
	tenures, err := t.tenures(ctx, org)
	if err != nil {
		return err
	}
	var divided []tsdb.Name
	err = t.Database.EachName(ctx, org, func(some []tsdb.Name) error {
		return fn(slices.DeleteFunc(some, func(name tsdb.Name) bool { return setApart(tenures, name, &divided) }))
	})
	if err != nil || len(divided) == 0 {
		return err
	}
	divided, err = t.withoutForeign(ctx, org, tenures, divided)
	if err != nil {
		return err
	}
	return fn(divided)
}

// setApart reports whether the viewer sees less than all of a channel. It adds the channel to divided if the viewer sees a part of it.
func setApart(tenures devices.Tenures, name tsdb.Name, divided *[]tsdb.Name) bool {
	periods, partly := tenures.Of(name.Source)
	if len(periods) > 0 {
		*divided = append(*divided, tsdb.Name{Source: strings.Clone(name.Source), Channel: strings.Clone(name.Channel)})
	}
	return partly
}

// Latest implements tsdb.Database.
func (t tenureStore) Latest(ctx context.Context, org auth.OrgID, channel string, fn func([]tsdb.Latest) error) error {
	tenures, err := t.tenures(ctx, org)
	if err != nil {
		return err
	}
	var divided []tsdb.Name
	err = t.Database.Latest(ctx, org, channel, func(some []tsdb.Latest) error {
		return fn(slices.DeleteFunc(some, func(l tsdb.Latest) bool { return setApart(tenures, l.Name, &divided) }))
	})
	if err != nil {
		return err
	}
	divided, err = t.withoutForeign(ctx, org, tenures, divided)
	if err != nil {
		return err
	}
	return tsdb.LatestOf(ctx, t, org, divided, channel, fn)
}

// Scan implements tsdb.Database.
func (t tenureStore) Scan(ctx context.Context, org auth.OrgID, r tsdb.Range, fn func(tsdb.Name, []tsdb.Point) error) error {
	tenures, err := t.tenures(ctx, org)
	if err != nil {
		return err
	}
	var mu sync.Mutex // guards divided, since the partitions of a cluster are scanned at once
	divided := map[string]bool{}
	undivided := r
	undivided.Wants = func(source string) bool {
		if r.Wants != nil && !r.Wants(source) {
			return false
		}
		_, partly := tenures.Of(source)
		if partly {
			mu.Lock()
			defer mu.Unlock()
			divided[strings.Clone(source)] = true
		}
		return !partly
	}
	if err := t.Database.Scan(ctx, org, undivided, fn); err != nil {
		return err
	}
	for source := range divided {
		names, err := t.Database.Names(ctx, org, source)
		if err != nil {
			return err
		}
		if err := tsdb.ScanOf(ctx, t, org, names, r, fn); err != nil {
			return err
		}
	}
	return nil
}
