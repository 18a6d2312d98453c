package alarm

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
	"github.com/keepmq/keepmq/internal/telemetry/tsdb"
)

const (
	// refreshEvery is how often a board looks for changed groups and deleted devices.
	refreshEvery = 3 * time.Second
	// orphanAfter is how long a source without a device must be silent for its alarms to
	// clear. Applications may publish for devices that are not registered.
	orphanAfter = time.Minute
)

// Why an alarm clears without a reading.
const (
	reasonRuleDeleted    = "its rule was deleted"
	reasonEdited         = "its rule was changed"
	reasonNotCovered     = "its rule no longer covers the device"
	reasonDeviceDeleted  = "its device was deleted"
	reasonHistoryDeleted = "its history was deleted"
)

// groupMembers returns the devices of a group as TYPE:ID. A group that does not exist has none.
func groupMembers(ctx context.Context, tx *store.Tx, org auth.OrgID, group string) (map[string]bool, error) {
	members := map[string]bool{}
	if group == "" {
		return members, nil
	}
	all, err := records.ListedDevices(ctx, tx, org, group)
	for _, source := range all {
		members[source] = true
	}
	return members, err
}

// refresh follows devices into and out of groups, and clears the alarms of deleted devices.
func (s *Service) refresh(ctx context.Context, b *board) error {
	b.refreshed = s.now()
	if len(b.rules) == 0 || !b.settings.Table.HasDevices() {
		return nil
	}
	groups := map[string]map[string]bool{}
	var orphans []string
	err := s.DB.View(ctx, func(tx *store.Tx) (err error) {
		for r := range b.all {
			if groups[r.Group] != nil {
				continue
			}
			if groups[r.Group], err = groupMembers(ctx, tx, b.org, r.Group); err != nil {
				return err
			}
		}
		orphans, err = b.orphans(ctx, tx)
		return err
	})
	if err != nil {
		return err
	}
	l := s.newLoader(b, nil)
	for r := range b.all {
		if err := l.regroup(ctx, r, groups[r.Group]); err != nil {
			return err
		}
		for _, source := range orphans {
			if w := r.watches[source]; w != nil && l.now-w.heard >= orphanAfter.Milliseconds() {
				l.changes = r.drop(l.changes, source, reasonDeviceDeleted)
			}
		}
	}
	return s.apply(ctx, b.org, l.changes)
}

// orphans returns the sources that have a firing alarm but no device.
func (b *board) orphans(ctx context.Context, tx *store.Tx) ([]string, error) {
	const q = `SELECT source FROM alarm WHERE org = $1 AND cleared_at = 0 EXCEPT ` + records.DeviceNames
	if b.refreshed.Sub(b.tidied) < orphanAfter/4 || !b.anyFiring() {
		return nil, nil
	}
	b.tidied = b.refreshed
	sources, err := store.Column[string](ctx, tx, q, b.org)
	return slices.DeleteFunc(sources, func(source string) bool { return !b.settings.Table.IsDevice(source) }), err
}

func (b *board) anyFiring() bool {
	for r := range b.all {
		for _, w := range r.watches {
			if w.firing {
				return true
			}
		}
	}
	return false
}

// regroup gives a rule the present members of its group.
func (l *loader) regroup(ctx context.Context, r *running, members map[string]bool) error {
	before := r.members
	r.members = maps.Clone(members)
	for source := range before {
		if !members[source] {
			l.changes = r.drop(l.changes, source, reasonNotCovered)
		}
	}
	for source := range members {
		if before[source] {
			continue
		}
		if err := l.restore(ctx, r, source, storedState{}); err != nil {
			return err
		}
	}
	return nil
}

// Deleting implements history.Watcher. The alarms of the deleted channels clear, and their
// silence raises none until they have a new reading.
func (s *Service) Deleting(ctx context.Context, org auth.OrgID, name tsdb.Name, remove func() error) error {
	return s.withBoard(ctx, org, func(ctx context.Context, b *board) error {
		var changes []change
		var named []*running
		for r := range b.all {
			if name.Channel != "" && name.Channel != r.Channel {
				continue
			}
			b.unsaved = b.unsaved || r.watches[name.Source] != nil && r.watches[name.Source].checkpointed
			changes = r.drop(changes, name.Source, reasonHistoryDeleted)
			if r.Source == name.Source && r.Silent != 0 && !r.Retired {
				named = append(named, r)
			}
		}
		if err := s.retire(ctx, org, named); err != nil {
			return err
		}
		if err := s.apply(ctx, org, changes); err != nil {
			return err
		}
		if name.Channel == "" {
			if err := s.deleteIfOrphaned(ctx, org, name.Source); err != nil {
				return err
			}
		}
		// The history goes last. After a crash before it, the alarms are raised again, and are true.
		return remove()
	})
}

// retire stops rules from expecting a first reading of the device that they name.
func (s *Service) retire(ctx context.Context, org auth.OrgID, rules []*running) error {
	for _, r := range rules {
		r.Retired = true
		text, err := json.Marshal(r.Rule)
		if err != nil {
			return err
		}
		err = s.DB.Update(ctx, func(tx *store.Tx) error {
			return store.Exec(ctx, tx, `UPDATE alarm_rule SET definition = $3 WHERE org = $1 AND name = $2`, org, r.Name, string(text))
		})
		if err != nil {
			return err
		}
	}
	return nil
}
