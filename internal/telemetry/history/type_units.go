package history

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/base/unit"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/formula"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// TypeUnits has the units that one channel has on an organisation's device types. Units that only events name are not among them.
type TypeUnits struct {
	Stated map[string]string // by type
	InName string            // applies to the other types, and to topics
	// Differences has the types on which the channel is a computed difference of temperatures, which converts without an offset.
	Differences map[string]bool

	org auth.OrgID
}

// ReadTypeUnits returns the units of a channel. It checks no permission.
func ReadTypeUnits(ctx context.Context, tx *store.Tx, org auth.OrgID, channel string) (TypeUnits, error) {
	u := TypeUnits{Stated: map[string]string{}, Differences: map[string]bool{}, InName: unit.InName(channel), org: org}
	type row struct{ typ, channel, display string }
	const q = `SELECT type, channel, display FROM channel_display WHERE org = $1 AND channel IN ($2, $3)`
	fields := func(r *row) []any { return []any{&r.typ, &r.channel, &r.display} }
	rows, err := store.Collect(ctx, tx, fields, q, org, channel, reading.WithoutBrackets(channel))
	if err != nil {
		return u, fmt.Errorf("read the units of a channel: %w", err)
	}
	byType := map[string]map[string]Display{}
	for _, r := range rows {
		var d Display
		if err := json.Unmarshal([]byte(r.display), &d); err != nil {
			return u, fmt.Errorf("decode channel display: %w", err)
		}
		if byType[r.typ] == nil {
			byType[r.typ] = map[string]Display{}
		}
		byType[r.typ][r.channel] = d
	}
	for typ, displays := range byType {
		if stated := displayOf(displays, channel).Unit; stated != "" {
			u.Stated[typ] = stated
		}
		if d := displays[channel]; d.Formula != nil && unit.IsTemperature(d.Unit) {
			all, err := readDisplays(ctx, tx, org, typ)
			if err != nil {
				return u, err
			}
			u.Differences[typ] = isDifference(all, channel)
		}
	}
	return u, nil
}

// Of returns the unit on a type, or "".
func (u TypeUnits) Of(typ string) string { return cmp.Or(u.Stated[typ], u.InName) }

// Among returns the different units of the types that have devices in a group or, if that is "", at all. It leaves out the type except.
func (u TypeUnits) Among(ctx context.Context, tx *store.Tx, group, except string) (units []string, err error) {
	types := slices.Sorted(maps.Keys(u.Stated))
	if u.InName != "" {
		types, err = store.Column[string](ctx, tx, `SELECT id`+records.FromTypes+`WHERE org = $1 ORDER BY id`, u.org)
		if err != nil {
			return nil, fmt.Errorf("read device types: %w", err)
		}
	}
	for _, typ := range types {
		own := u.Of(typ)
		if typ == except || slices.ContainsFunc(units, func(other string) bool { return SameUnit(own, other) }) {
			continue
		}
		found, err := hasDevices(ctx, tx, u.org, typ, group)
		if err != nil {
			return nil, err
		}
		if found {
			units = append(units, own)
		}
	}
	return units, nil
}

func hasDevices(ctx context.Context, tx *store.Tx, org auth.OrgID, typ, group string) (bool, error) {
	first, err := devices.Of(org, typ, group).Next(ctx, tx, records.DeviceName{}, 1)
	return len(first.Devices) > 0, err
}

// isDifference reports whether a channel is computed as a difference of temperatures.
func isDifference(displays map[string]Display, channel string) bool {
	p, err := formula.CompileOne(meaningsOf(displays), channel)
	return err == nil && p.IsDifference()
}
