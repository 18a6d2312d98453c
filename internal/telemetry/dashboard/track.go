package dashboard

import (
	"context"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/telemetry/rhythm"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	maxTracks = 24
	// trackSteps is the number of steps into which a track divides the hours in which its device reported. It keeps the last position of each.
	trackSteps = 2000
)

// A Fix is where a device was at a time, in Unix milliseconds.
type Fix struct {
	Time                int64
	Latitude, Longitude float64
}

// fillTracks gives the rows of a map the positions that they reported in the period.
func (l *loader) fillTracks(ctx context.Context, c *Content) error {
	if !c.Track || l.period == nil {
		return nil
	}
	tracks := 0
	for i := range c.Rows {
		row := &c.Rows[i]
		if row.PlacedAt.IsZero() {
			continue
		}
		tracks++
		if tracks > maxTracks {
			c.notePast("only the first %d devices have a track; choose fewer", maxTracks)
			return nil
		}
		if !l.mayQuery(c, 2) {
			return nil
		}
		if err := l.fillTrack(ctx, row); err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) fillTrack(ctx context.Context, row *Row) error {
	from, to := l.period.From.UnixMilli(), l.period.To.UnixMilli()
	grid := tsdb.Grid{Latest: true}
	var degrees [2][]tsdb.Point
	for i, names := range [][]string{latitudeNames, longitudeNames} {
		channel, ok, err := l.channelOf(ctx, row.source, names...)
		if err != nil || !ok {
			return err
		}
		if i == 0 {
			hours, err := channel.Aggregate(ctx, from, to, tsdb.Grid{Step: time.Hour.Milliseconds()})
			if err != nil {
				return err
			}
			grid.Step = max(int64(len(hours))*time.Hour.Milliseconds()/trackSteps, time.Second.Milliseconds())
		}
		points, err := channel.Aggregate(ctx, from, to, grid)
		if err != nil {
			return err
		}
		// Of expired readings, only the average is left. It is not a valid position if it includes a 0, or covers a long distance.
		points = slices.DeleteFunc(points, func(p tsdb.Point) bool { return p.Max-p.Min > 1 })
		degrees[i] = slices.DeleteFunc(points, func(p tsdb.Point) bool { return p.Time < from || p.Time >= to })
	}
	row.Track = trackOf(degrees[0], degrees[1], grid.Step)
	return nil
}

// trackOf pairs latitudes with longitudes, and starts a new part after each silence. The points are the last of each step.
func trackOf(latitudes, longitudes []tsdb.Point, step int64) (parts [][]Fix) {
	readings, heldUntil := tsdb.RhythmOf(latitudes), -never
	for i, latitude := range latitudes {
		apart := func(n int) time.Duration { return longitudes[n].At().Sub(latitude.At()).Abs() }
		for len(longitudes) > 1 && apart(1) <= apart(0) {
			longitudes = longitudes[1:]
		}
		if len(longitudes) == 0 || apart(0) > sameFix || latitude.Sum == 0 || longitudes[0].Sum == 0 {
			continue
		}
		place := placeAt(&latitude, &longitudes[0])
		if place == nil {
			continue
		}
		if latitude.Time > heldUntil {
			parts = append(parts, nil)
		}
		last := &parts[len(parts)-1]
		*last = append(*last, Fix{latitude.Time, place.Latitude, place.Longitude})
		h := rhythm.Statement{NeverRests: true}.Of(readings[:i+1], readings[i+1:])
		heldUntil = latitude.Time + max(rhythm.MissedReports*max(h.Interval, step), rhythm.MinSilence)
	}
	return parts
}
