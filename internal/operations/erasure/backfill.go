package erasure

import (
	"context"
	"maps"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

// backfillBatch is how many rows one query of a backfill reads.
const backfillBatch = 1000

// backfill finds the devices that an earlier release has deleted, once. It holds only their names.
func (s *Service) backfill(ctx context.Context, org auth.OrgID) error {
	due, err := s.column(ctx, `SELECT org FROM tombstone_backfill WHERE org = $1`, org)
	if err != nil || len(due) == 0 {
		return err
	}
	orphans := map[string]bool{}
	check := func(sources []string) error { return s.addOrphans(ctx, org, sources, orphans) }
	if err := s.eachAlarmSource(ctx, org, check); err != nil {
		return err
	}
	deleted, err := s.column(ctx, `SELECT target FROM audit_search WHERE org = $1 AND action = 'device.delete'`, org)
	if err != nil {
		return err
	}
	if err := check(deleted); err != nil {
		return err
	}
	err = s.History.Store.EachName(ctx, org, func(channels []tsdb.Name) error {
		sources := make([]string, len(channels))
		for i, c := range channels {
			sources[i] = c.Source
		}
		return check(sources)
	})
	if err != nil {
		return err
	}
	return s.Devices.Backfill(ctx, org, slices.Sorted(maps.Keys(orphans)))
}

// eachAlarmSource calls fn with the sources of an organisation's alarms, some at a time.
func (s *Service) eachAlarmSource(ctx context.Context, org auth.OrgID, fn func([]string) error) error {
	const q = `SELECT id, source FROM alarm WHERE org = $1 AND id > $2 ORDER BY id LIMIT $3`
	for after := ""; ; {
		scan := func(source *string, row store.Scanner) error { return row.Scan(&after, source) }
		sources, err := store.List(ctx, s.DB, scan, q, org, after, backfillBatch)
		if err != nil || len(sources) == 0 {
			return iam.Outage.Wrap(err)
		}
		if err := fn(sources); err != nil {
			return err
		}
	}
}

// addOrphans adds those sources that have the form of a device's name, but name no existing device.
func (s *Service) addOrphans(ctx context.Context, org auth.OrgID, sources []string, orphans map[string]bool) error {
	var names []records.DeviceName
	for _, source := range sources {
		name := records.SplitName(source)
		if !orphans[source] && auth.CheckName("type", name.Type) == nil && auth.CheckDeviceID("id", name.ID) == nil {
			names = append(names, name)
			orphans[name.String()] = true
		}
	}
	existing, err := store.Read(ctx, s.DB, func(tx *store.Tx) ([]records.DeviceName, error) {
		return devices.Of(org, "", "").Among(ctx, tx, names)
	})
	for _, name := range existing {
		delete(orphans, name.String())
	}
	return iam.Outage.Wrap(err)
}
