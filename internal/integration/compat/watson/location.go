package watson

import (
	"context"
	"encoding/json"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// A moment is a time as clients write it: some leave out the zone, and mean UTC.
type moment struct{ time.Time }

// UnmarshalJSON implements json.Unmarshaler.
func (m *moment) UnmarshalJSON(b []byte) error {
	var s string
	if err := json.Unmarshal(b, &s); err != nil || s == "" {
		return err
	}
	t, err := readMoment(s)
	m.Time = t
	return err
}

func readMoment(s string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05Z0700"} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, nil
		}
	}
	return time.Time{}, errs.E(errs.Invalid, "a time must be written as in 2026-01-31T12:00:00Z")
}

type location struct {
	mgmt.Place
	Measured moment `json:"measuredDateTime"`
	Updated  moment `json:"updatedDateTime"` // set by the server
}

func (l location) domain() mgmt.Location {
	return mgmt.Location{Place: l.Place, Measured: l.Measured.Time}
}

func locationOf(l mgmt.Location) location {
	return location{l.Place, moment{utc(l.Measured)}, moment{utc(l.Updated)}}
}

// nameOf returns the device in the path.
func nameOf(c *compat.Call) mgmt.Name {
	return mgmt.Name{Org: c.Org, Type: c.Path("type"), ID: c.Path("device")}
}

func (s *server) getLocation(ctx context.Context, c *compat.Call) (any, error) {
	l, err := s.Manage.Location(ctx, c.Actor, nameOf(c))
	return reply(l, err, locationOf)
}

func (s *server) updateLocation(ctx context.Context, c *compat.Call) (any, error) {
	in, err := readPlace(c)
	if err != nil {
		return nil, err
	}
	l, err := s.Manage.SetLocation(ctx, c.Actor, nameOf(c), in.domain())
	return reply(l, err, locationOf)
}

// readPlace reads a location, which has to say both coordinates: nothing is at 0, 0 by
// leaving them out.
func readPlace(c *compat.Call) (l location, err error) {
	var raw json.RawMessage
	if err := c.Read(&raw); err != nil {
		return l, err
	}
	return parsePlace(raw)
}

func parsePlace(raw json.RawMessage) (l location, err error) {
	var both struct{ Longitude, Latitude *float64 }
	if err := json.Unmarshal(raw, &both); err != nil || both.Longitude == nil || both.Latitude == nil {
		return l, errs.E(errs.Invalid, "a location must have a longitude and a latitude, as numbers")
	}
	if err := json.Unmarshal(raw, &l); err != nil {
		if errs.CodeOf(err) != errs.Invalid {
			err = errs.Wrap(errs.Invalid, err, "a location's values must be numbers, and its times strings")
		}
		return l, err
	}
	return l, l.Check()
}
