package history

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/mapping"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/reading"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// setAsideUnits is a devices.SetAside.
func setAsideUnits(ctx context.Context, tx *store.Tx, org auth.OrgID, name string, t records.Tombstone) error {
	for _, table := range []string{"channel_unit", "unit_change"} {
		query, args := `UPDATE `+table+` SET source = $3 WHERE org = $1 AND source = $2`, []any{org, name, t.FormerName()}
		if t.Erased {
			query, args = `DELETE FROM `+table+` WHERE org = $1 AND source = $2`, args[:2]
		}
		if err := store.Exec(ctx, tx, query, args...); err != nil {
			return err
		}
	}
	return nil
}

// Erase removes the readings of devices whose tombstones are marked as erased. It checks no permission.
func (s *Service) Erase(ctx context.Context, org auth.OrgID, all []records.Tombstone) error {
	s.forget(org, all)
	defer s.holdBackfill(org)()
	defer s.historyChanged(org)
	for _, t := range all {
		if err := s.Store.Delete(ctx, org, tsdb.Name{Source: t.FormerName()}); err != nil {
			return err
		}
	}
	err := s.DB.Update(ctx, func(tx *store.Tx) error {
		for _, t := range all {
			if err := setAsideUnits(ctx, tx, org, t.Name(), t); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.Store.Flush(ctx, org) // the journal has their latest readings too
}

// forget waits for the recorder's current batches, which may have begun before the erasure, and drops
// the recorder's unwritten data about the devices. The session and its buffer stay.
func (s *Service) forget(org auth.OrgID, all []records.Tombstone) {
	s.following.Lock()
	defer s.following.Unlock()
	r := s.recorders[org]
	if r == nil || s.stopped {
		return
	}
	erased := map[string]bool{}
	for _, t := range all {
		erased[t.Name()] = true
	}
	r.configureRemote()
	for _, in := range r.local {
		in.stop()
		in.host.endStep(life(org), nil, false) // passes on the findings of the write buffer
		defer in.start()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.units.byChannel, func(name tsdb.Name, _ reading.ChannelUnit) bool { return erased[name.Source] })
	r.units.changes = slices.DeleteFunc(r.units.changes, func(c UnitChange) bool { return erased[c.Source] })
	maps.DeleteFunc(r.notices.open, func(key noticeKey, _ *notice) bool { return erased[key.source] })
	r.notices.undecoded.erase(erased)
}

// addEvent adds an event to a batch, for the device that had the id when the event was received.
func (in *intake) addEvent(b *batch, source string, e *reading.Event, received int64) {
	t, deleted := in.lineages.Of(source).At(received)
	switch {
	case !deleted:
		b.add(source, e, received)
	case t.Erased:
		b.leaveOut("erased", "Events of an erased device are not recorded. To record under its id again, create a device with it.")
	default:
		b.add(t.Name(), e, received)
	}
}

// isFormerName reports whether a name has the form TYPE:ID~TIME.
func isFormerName(name string) bool {
	source, former := mapping.CutFormer(name)
	typ, id, _ := strings.Cut(source, ":")
	return former && auth.CheckName("type", typ) == nil && auth.CheckDeviceID("id", id) == nil
}

// formerDevice admits a former name, also one from another server, unless its device is erased.
func (r *Reader) formerDevice(ctx context.Context, name string) (string, error) {
	lineages, err := r.s.Devices.Lineages(ctx, r.org)
	if err != nil {
		return "", err
	}
	if _, erased := storedName(lineages, name); erased {
		return "", errs.E(errs.NotFound, "device %q was erased", name)
	}
	return name, nil
}

// MakePortable gives the channels of deleted devices their former names, which another server recognises as such.
func (r *Reader) MakePortable(ctx context.Context, channels []Channel) error {
	lineages, err := r.s.Devices.Lineages(ctx, r.org)
	if err != nil {
		return err
	}
	for i, c := range channels {
		if t, deleted := lineages.Of(c.Source).Named(c.Source); deleted {
			channels[i].Source = t.FormerName()
		}
	}
	return nil
}
