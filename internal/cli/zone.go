package cli

import (
	"errors"
	"time"

	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// A zoneFlag is a time zone. Unless it is set, it is that of this computer.
type zoneFlag struct{ zone *time.Location }

func (z *zoneFlag) Type() string { return "zone" }

func (z *zoneFlag) String() string {
	if z.zone == nil {
		return ""
	}
	return z.zone.String()
}

func (z *zoneFlag) Set(text string) error {
	if text == "Local" || text == "" {
		z.zone = nil
		return nil
	}
	zone, err := tsdb.LoadZone(text)
	if err != nil {
		return errors.New("write a time zone such as UTC, Europe/Berlin or +05:30")
	}
	z.zone = zone
	return nil
}

func (z *zoneFlag) location() *time.Location {
	if z.zone == nil {
		return time.Local
	}
	return z.zone
}

// name returns the zone in the form that the server expects. If the name of this computer's zone cannot be
// found, as on Windows, it returns the present offset.
func (z *zoneFlag) name() string {
	if z.zone != nil {
		return z.zone.String()
	}
	name := zones.LocalName()
	if _, err := zones.Load(name); err == nil && name != "" && name != "Local" {
		return name
	}
	return time.Now().Format("-07:00")
}

// clockTime formats a time with all its decimals. It adds the offset during the hour that repeats when daylight saving time ends.
func clockTime(t time.Time) string {
	const layout = time.DateTime + ".999999999"
	text := t.Format(layout)
	if t.Add(time.Hour).Format(layout) == text || t.Add(-time.Hour).Format(layout) == text {
		return text + t.Format("-07:00")
	}
	return text
}
