package history

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// This file holds a Reader's view of devices that were handed over. tenure_store.go applies it to the readings.

// store returns the history as the caller sees it.
func (r *Reader) store() tsdb.Database { return r.s.storeFor(r.viewer) }

// seenBy returns a copy of r with another viewer.
func (r *Reader) seenBy(v devices.Viewer) *Reader {
	other := *r
	other.viewer = v
	return &other
}

// ForGroup returns a Reader that sees only the periods of a group, as a link for that group does.
func (r *Reader) ForGroup(group string) *Reader { return r.seenBy(r.viewer.LimitedTo(group)) }

// AsOf returns a Reader that sees only the periods of the customers who had the devices at a time.
func (r *Reader) AsOf(t time.Time) *Reader { return r.seenBy(r.viewer.AsOf(t)) }

// ForPresentCustomers returns a Reader that sees each device from its last hand-over on.
func (r *Reader) ForPresentCustomers() *Reader { return r.seenBy(r.viewer.Present()) }

// choosing returns the Reader for the devices of some groups, whose totals have only their own periods.
func (r *Reader) choosing(groups []string) *Reader {
	if len(groups) == 0 {
		return r
	}
	chosen := r.seenBy(r.viewer.Choosing(groups...))
	chosen.chosenFrom = r
	return chosen
}

// Tenures returns the periods that the caller sees.
func (r *Reader) Tenures(ctx context.Context) (devices.Tenures, error) {
	return r.s.Devices.Tenures(ctx, r.org, r.viewer)
}

// Tenures returns the periods that the fleet has.
func (f Fleet) Tenures(ctx context.Context) (devices.Tenures, error) { return f.r.Tenures(ctx) }

// Undivided returns the fleet with the readings of all customers. It is for counters, whose readings on both sides of a
// hand-over are needed to divide what they have counted. The caller must show nothing outside of the fleet's Tenures.
func (f Fleet) Undivided() Fleet {
	f.r = f.r.seenBy(devices.Viewer{})
	return f
}

// WithoutHandedOver returns those sources of one selection that have not gone to another customer.
func WithoutHandedOver(ctx context.Context, sources []Source) ([]Source, error) {
	if len(sources) == 0 {
		return nil, nil
	}
	tenures, err := sources[0].r.Tenures(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(sources), func(s Source) bool { return tenures.Ended(s.Name) }), nil
}

// HasAt returns a function that reports whether the fleet has a source, and its period at a time.
func (f Fleet) HasAt(ctx context.Context) (func(source string, at time.Time) bool, error) {
	tenures, err := f.Tenures(ctx)
	return func(source string, at time.Time) bool { return f.Has(source) && !tenures.Hides(source, at.UnixMilli()) }, err
}

// checkOwnTimes refuses to import readings into another customer's period, or for a device that the caller has handed over.
func (r *Reader) checkOwnTimes(ctx context.Context, readings []tsdb.Reading) error {
	tenures, err := r.Tenures(ctx)
	if err != nil {
		return err
	}
	for i := range readings {
		if x := &readings[i]; tenures.Hides(x.Source, x.Time) {
			return errs.E(errs.Denied, "reading %d: at its time, %s belonged to another customer; leave it out, or ask somebody whose rights are not limited",
				i+1, x.Source)
		}
	}
	return nil
}

// hasReadings returns the devices.HasReadings of a store. In doubt it reports true, which costs only a warning.
func hasReadings(db tsdb.Database) devices.HasReadings {
	return func(ctx context.Context, org auth.OrgID, source string) bool {
		if source == "" {
			n, err := db.Channels(ctx, org)
			return err != nil || n > 0
		}
		names, err := db.Names(ctx, org, source)
		return err != nil || len(names) > 0
	}
}
