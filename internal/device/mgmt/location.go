package mgmt

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Place is where something is, in degrees and metres of WGS 84. Its JSON is what
// is stored, and what devices say.
type Place struct {
	Longitude float64  `json:"longitude"`
	Latitude  float64  `json:"latitude"`
	Elevation *float64 `json:"elevation,omitempty"`
	Accuracy  *float64 `json:"accuracy,omitempty"`
}

// Check reports what is wrong with p.
func (p Place) Check() error {
	switch {
	case !(p.Longitude >= -180 && p.Longitude <= 180):
		return errs.E(errs.Invalid, "longitude must be between -180 and 180")
	case !(p.Latitude >= -90 && p.Latitude <= 90):
		return errs.E(errs.Invalid, "latitude must be between -90 and 90")
	case p.Accuracy != nil && !(*p.Accuracy >= 0):
		return errs.E(errs.Invalid, "accuracy must not be negative")
	}
	return nil
}

// A Location is where a device is.
type Location struct {
	Place
	Measured time.Time // zero when it is set: now
	Updated  time.Time
}

// Location returns where a device is. errs.NotFound: nobody has said.
func (s *Service) Location(ctx context.Context, a iam.Actor, d Name) (l Location, err error) {
	err = s.view(ctx, a, d, func(ctx context.Context, tx *store.Tx) error {
		l, err = readLocation(ctx, tx, d)
		return err
	})
	return l, err
}

func readLocation(ctx context.Context, tx *store.Tx, d Name) (l Location, err error) {
	var place string
	var measured, updated int64
	const q = `SELECT place, measured_at, updated_at FROM device_location WHERE org = $1 AND type = $2 AND device = $3`
	err = sealed.QueryRow(ctx, tx, q, d.Org, d.Type, d.ID).Scan(sealed.DevicePlace.Into(&place, d.Org, d.Type, d.ID), &measured, &updated)
	if err != nil {
		return l, store.NoRow(err, errs.E(errs.NotFound, "device %q of type %q has no location", d.ID, d.Type))
	}
	l.Measured, l.Updated = store.FromMicros(measured), store.FromMicros(updated)
	return l, errs.While("read location", json.Unmarshal([]byte(place), &l.Place))
}

// SetLocation says where a device is, and returns it as it is kept. A managed device is told.
func (s *Service) SetLocation(ctx context.Context, a iam.Actor, d Name, l Location) (Location, error) {
	if err := l.Check(); err != nil {
		return Location{}, err
	}
	l.Updated = s.now()
	if l.Measured.IsZero() {
		l.Measured = l.Updated
	}
	l.Measured = l.Measured.UTC().Truncate(time.Microsecond)
	detail := map[string]any{"longitude": l.Longitude, "latitude": l.Latitude}
	return l, s.change(ctx, a, d, "device.location", detail, func(ctx context.Context, tx *store.Tx) error {
		if err := writeLocation(ctx, tx, d, l); err != nil {
			return err
		}
		return s.markChanged(ctx, tx, d, locationAttribute, "")
	})
}

func writeLocation(ctx context.Context, tx *store.Tx, d Name, l Location) error {
	place, err := json.Marshal(l.Place)
	if err != nil {
		return fmt.Errorf("encode location: %w", err)
	}
	tx.AnnounceDevice(string(d.Org), d.Type, d.ID)
	const q = `INSERT INTO device_location (org, type, device, place, measured_at, updated_at) VALUES ($1, $2, $3, $4, $5, $6)
		ON CONFLICT (org, type, device) DO UPDATE SET place = excluded.place, measured_at = excluded.measured_at, updated_at = excluded.updated_at`
	err = sealed.Exec(ctx, tx, q, d.Org, d.Type, d.ID, sealed.DevicePlace.Arg(string(place), d.Org, d.Type, d.ID),
		l.Measured.UnixMicro(), l.Updated.UnixMicro())
	return errs.While("write location", err)
}
