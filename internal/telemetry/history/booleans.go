package history

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
)

// The history stores true and false as 1 and 0. To show them as they were sent, it remembers which channels of a device
// type have had such values. That takes one row for the type, however many devices it has.

const (
	// booleanUnit marks such a reading on its way from an intake to the recorder, where its unit would be. It is never stored as a unit.
	booleanUnit = "\x00boolean"

	maxBooleans = 2000 // channels of an organisation
	// storeBooleanEvery is how often a row is stored again, in case it was lost with its type or in a restore.
	storeBooleanEvery = time.Hour
)

type typeChannel struct{ typ, channel string }

// takeBooleans stores the channels that are newly marked with booleanUnit, and returns the real units.
func (r *recorder) takeBooleans(ctx context.Context, units []namedUnit) []namedUnit {
	var due []typeChannel
	now := time.Now()
	for _, u := range units {
		if u.Unit != booleanUnit {
			continue
		}
		typ, _, _ := strings.Cut(u.Source, ":")
		key := typeChannel{typ, u.Channel}
		next, known := r.booleans[key]
		isTopic := typ == u.Source
		if isTopic || now.Before(next) || !known && len(r.booleans) >= maxBooleans {
			continue
		}
		if r.booleans == nil {
			r.booleans = map[typeChannel]time.Time{}
		}
		r.booleans[key] = now.Add(storeBooleanEvery)
		due = append(due, key)
	}
	if err := r.storeBooleans(ctx, due); err != nil {
		r.s.try(ctx, "store which channels of "+string(r.org)+" are true or false", err)
		for _, key := range due {
			r.booleans[key] = now.Add(retryUnitsAfter)
		}
	}
	return slices.DeleteFunc(units, func(u namedUnit) bool { return u.Unit == booleanUnit })
}

func (r *recorder) storeBooleans(ctx context.Context, all []typeChannel) error {
	if len(all) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, saveUnitsWithin)
	defer cancel()
	return r.s.DB.Update(ctx, func(tx *store.Tx) error {
		const insert = `INSERT INTO boolean_channel (org, type, channel)
			SELECT t.org, t.id, CAST($3 AS TEXT)` + records.FromTypes + `
			WHERE t.org = $1 AND t.id = $2 AND (SELECT COUNT(*) FROM boolean_channel WHERE org = $1) < $4
			ON CONFLICT DO NOTHING`
		for _, key := range all {
			if err := store.Exec(ctx, tx, insert, r.org, key.typ, key.channel, maxBooleans); err != nil {
				return err
			}
		}
		return nil
	})
}

// readBooleans returns the channels of a type that were sent as true or false.
func readBooleans(ctx context.Context, tx *store.Tx, org auth.OrgID, typ string) ([]string, error) {
	channels, err := store.Column[string](ctx, tx, `SELECT channel FROM boolean_channel WHERE org = $1 AND type = $2`, org, typ)
	return channels, errs.While("read boolean channels", err)
}

// withBooleanStates names the values 1 and 0, unless the type says how to show them.
func (d Display) withBooleanStates() Display {
	isAmount := d.Unit != "" || d.Decimals != nil || d.Kind() != "" && d.Kind() != reading.KindState
	if len(d.States) == 0 && !isAmount {
		d.States = map[string]string{"0": "false", "1": "true"}
	}
	return d
}

// withoutRepeatedBooleans leaves one mark for each channel of a type.
func withoutRepeatedBooleans(units []namedUnit) []namedUnit {
	seen := map[typeChannel]bool{}
	return slices.DeleteFunc(units, func(u namedUnit) bool {
		if u.Unit != booleanUnit {
			return false
		}
		typ, _, _ := strings.Cut(u.Source, ":")
		repeated := seen[typeChannel{typ, u.Channel}]
		seen[typeChannel{typ, u.Channel}] = true
		return repeated
	})
}
