package dashboard

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/telemetry/history"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	// fixLookBack is how far back from its latest report a tracker's last valid position is searched.
	fixLookBack = 60 * 24 * time.Hour
	// maxFixHours is how many hours of that are read in full.
	maxFixHours = 6
	// sameFix is how far apart the latitude and the longitude of one position may arrive.
	sameFix = 2 * time.Second
)

// fillPlaces gives each row the position in its readings or else its stored location, and drops those with neither.
func (l *loader) fillPlaces(ctx context.Context, c *Content) error {
	stored, err := l.s.Manage.Places(ctx, l.caller.actor, l.caller.org, c.deviceNames())
	if err != nil && errs.CodeOf(err) != errs.Denied {
		return err
	}
	for i := range c.Rows {
		row := &c.Rows[i]
		if err := l.fillReportedPlace(ctx, row); err != nil {
			return err
		}
		if place, ok := stored[deviceName(row.Source)]; ok && row.Place == nil {
			row.Place = &place
		}
	}
	devices := len(c.Rows)
	c.Rows = slices.DeleteFunc(c.Rows, func(row Row) bool { return row.Place == nil })
	if slices.ContainsFunc(c.Rows, func(row Row) bool { return row.NoFix }) {
		c.note("devices without a fix are at their last known position")
	}
	if len(c.Rows) < devices {
		c.note("%d of %d devices have no valid position; send the channels latitude and longitude, or set a location", devices-len(c.Rows), devices)
	}
	return l.fillTracks(ctx, c)
}

// placeAt returns a position, or nil if the values are not valid. Receivers without a fix report 0, 0, or numbers out of range.
func placeAt(latitude, longitude *tsdb.Point) *mgmt.Place {
	if latitude.Count == 0 || longitude.Count == 0 {
		return nil
	}
	place := mgmt.Place{Latitude: latitude.Mean(), Longitude: longitude.Mean()}
	if place.Check() != nil || place.Latitude == 0 && place.Longitude == 0 {
		return nil
	}
	return &place
}

// fillReportedPlace gives a row the last valid position in its readings, if there is one.
func (l *loader) fillReportedPlace(ctx context.Context, row *Row) error {
	var channels [2]history.Channel
	var last [2]*tsdb.Point
	for i, names := range [][]string{latitudeNames, longitudeNames} {
		channel, ok, err := l.channelOf(ctx, row.source, names...)
		if err != nil || !ok {
			return err
		}
		channels[i] = channel
		last[i], err = l.last(ctx, channel)
		if err != nil || last[i] == nil {
			return err
		}
	}
	row.Place = placeAt(last[0], last[1])
	if row.Place != nil {
		row.PlacedAt = last[0].At()
		return nil
	}
	row.NoFix = true
	hours, err := channels[0].Query(ctx, last[0].At().Add(-fixLookBack), last[0].At().Add(time.Millisecond), time.Hour, "")
	if err != nil {
		return err
	}
	hours = slices.DeleteFunc(hours, func(p tsdb.Point) bool { return p.Min == 0 && p.Max == 0 || p.Min > 90 || p.Max < -90 })
	for _, hour := range slices.Backward(hours[max(len(hours)-maxFixHours, 0):]) {
		if err := row.findFix(ctx, channels, hour.At()); err != nil || row.Place != nil {
			return err
		}
	}
	return nil
}

// findFix gives the row the last valid position of one hour, from its channels of latitude and longitude.
func (r *Row) findFix(ctx context.Context, channels [2]history.Channel, hour time.Time) error {
	latitudes, err := channels[0].LastOfSteps(ctx, hour, hour.Add(time.Hour), time.Second)
	if err != nil {
		return err
	}
	longitudes, err := channels[1].LastOfSteps(ctx, hour, hour.Add(time.Hour), time.Second)
	if err != nil {
		return err
	}
	for _, latitude := range slices.Backward(latitudes) {
		apart := func(i int) time.Duration { return longitudes[i].At().Sub(latitude.At()).Abs() }
		for n := len(longitudes); n > 1 && apart(n-2) <= apart(n-1); n-- {
			longitudes = longitudes[:n-1]
		}
		nearest := len(longitudes) - 1
		// One coordinate of 0, 0 must not be paired with a coordinate of the previous position.
		if nearest < 0 || apart(nearest) > sameFix || latitude.Sum == 0 || longitudes[nearest].Sum == 0 {
			continue
		}
		r.Place = placeAt(&latitude, &longitudes[nearest])
		if r.Place != nil {
			r.PlacedAt = latitude.At()
			return nil
		}
	}
	return nil
}
