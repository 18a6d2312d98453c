package history

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/readingfile"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// Import, ImportBatch and CompareBatch take values as they are recorded. A file or a program may as well have them as the device
// sent them, before the scale and offset of their type. The numbers do not show which, so the importer has to say it.

// AsRecorded returns rows with their values as they are recorded. values is readingfile.AsSent or AsRecorded, or else
// "", which is refused if it makes a difference. It leaves out the values that mean "no reading", and returns their places.
func (s *Service) AsRecorded(
	ctx context.Context, a iam.Actor, org auth.OrgID, values string, rows []reading.Row,
) (recorded []reading.Row, missing []int, _ error) {
	if values == readingfile.AsRecorded {
		return rows, nil, nil
	}
	r, err := s.importer(ctx, a, org)
	if err != nil {
		return nil, nil, err
	}
	readings, err := r.resolve(ctx, rows)
	if err != nil {
		return nil, nil, err
	}
	scaled, err := r.scaledChannels(ctx, readings)
	if err != nil {
		return nil, nil, err
	}
	for i, row := range rows {
		c, isScaled := scaled[readings[i].Name]
		if !isScaled {
			recorded = append(recorded, row)
			continue
		}
		if values == "" {
			return nil, nil, errs.E(errs.Invalid, "reading %d: %s has a scale, an offset or missing values; set values_as to sent to apply those, "+
				"or to recorded to store the readings as they are", i+1, reading.QuoteChannel(row.Channel))
		}
		if change, found := c.changes.After(readings[i].Source, row.Time); found {
			return nil, nil, errs.E(errs.Conflict, "reading %d: today's scale does not apply to its time: %s", i+1, change.advice())
		}
		exists, err := c.record(&row.Value)
		if err != nil {
			return nil, nil, err
		}
		if exists {
			recorded = append(recorded, row)
		} else {
			missing = append(missing, i)
		}
	}
	return recorded, missing, nil
}

// WithRecorded calls next with a batch as AsRecorded returns it, and returns an outcome for each reading of the given batch.
func (s *Service) WithRecorded(
	ctx context.Context, a iam.Actor, org auth.OrgID, values, batch string, next func(batch string) ([]reading.Outcome, error),
) (outcomes []reading.Outcome, _ error) {
	if values == readingfile.AsRecorded {
		return next(batch)
	}
	if _, err := s.importer(ctx, a, org); err != nil {
		return nil, err
	}
	rows, err := reading.ParseBatch(batch)
	if err != nil {
		return nil, errs.E(errs.Invalid, "csv: %v", err)
	}
	recorded, missing, err := s.AsRecorded(ctx, a, org, values, rows)
	if err != nil {
		return nil, err
	}
	if values == readingfile.AsSent {
		batch, _ = reading.FormatBatch(recorded, math.MaxInt)
	}
	if batch != "" {
		outcomes, err = next(batch)
		if err != nil {
			return nil, err
		}
	}
	for _, place := range missing {
		outcomes = slices.Insert(outcomes, place, readingfile.Missing)
	}
	return outcomes, nil
}

// A scaledChannel is one whose type has a scale, an offset or missing values.
type scaledChannel struct {
	meaning reading.Meaning // only those
	changes UnitChanges
}

func (r *Reader) scaledChannels(ctx context.Context, readings []tsdb.Reading) (map[tsdb.Name]scaledChannel, error) {
	channels := make([]Channel, len(readings))
	for i := range readings {
		channels[i] = Channel{readings[i].Name, r}
	}
	displays, err := r.declared(ctx, slices.Compact(channels))
	if err != nil {
		return nil, err
	}
	all, changes := map[tsdb.Name]scaledChannel{}, map[string]UnitChanges{}
	for name, d := range displays {
		m := d.Meaning
		if m == nil || !m.Scales() && len(m.Missing) == 0 {
			continue
		}
		if _, known := changes[name.Channel]; !known {
			changes[name.Channel], err = r.UnitChanges(ctx, name.Channel)
			if err != nil {
				return nil, err
			}
		}
		all[name] = scaledChannel{reading.Meaning{Scale: m.Scale, Offset: m.Offset, Missing: m.Missing}, changes[name.Channel]}
	}
	return all, nil
}

// record turns a value as it was sent into the one to record, and reports whether there is one.
// A number goes the way of an event, so that both give the same digits.
func (c scaledChannel) record(v *reading.Value) (exists bool, _ error) {
	if v.Text != "" {
		return !slices.ContainsFunc(c.meaning.Missing, func(missing string) bool { return strings.EqualFold(missing, v.Text) }), nil
	}
	const name = "value"
	e := reading.ParseEvent(reading.Message{Name: name, Payload: []byte(v.String()), Arrived: time.Now(), Meanings: reading.Meanings{name: &c.meaning}})
	if len(e.Values) > 0 {
		v.Number, v.Residue = e.Values[0].Number, e.Values[0].Residue
		return true, nil
	}
	if len(e.Problems) > 0 {
		return false, errs.E(errs.Invalid, "%s of %s is too large after its scale", v, reading.QuoteChannel(v.Channel))
	}
	return false, nil
}
