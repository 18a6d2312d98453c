package hub

import (
	"context"
	"slices"
	"sync"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// queuedBatches is how many batches of changed devices are remembered by name. Beyond that, a fleet scans all its devices.
const queuedBatches = 100

// A changeSet holds the devices of one organisation that have changed.
type changeSet struct {
	names map[records.DeviceName]bool
	all   bool // any device may have changed
}

// A changeInbox collects changes for RunFleets, of the organisations that have fleets.
type changeInbox struct {
	mu    sync.Mutex // guards byOrg, and what it points to
	byOrg map[auth.OrgID]*changeSet
}

// swap returns the changes since its last call, and from now on collects those that concern the given fleets.
func (in *changeInbox) swap(heads []fleetHead) map[auth.OrgID]*changeSet {
	in.mu.Lock()
	defer in.mu.Unlock()
	old := in.byOrg
	in.byOrg = map[auth.OrgID]*changeSet{}
	for _, h := range heads {
		in.byOrg[h.org] = &changeSet{names: map[records.DeviceName]bool{}}
	}
	return old
}

func (s *Service) noteChange(org auth.OrgID, edit func(*changeSet)) {
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	if c := s.inbox.byOrg[org]; c != nil && !c.all {
		edit(c)
		s.WakeFleets()
	}
}

// touch makes the fleets re-evaluate a device. Code that changes a field of the device's member, or whether the
// device is online, must call it afterwards.
func (s *Service) touch(d device) {
	s.noteChange(d.org, func(c *changeSet) {
		c.names[d.name()] = true
		if len(c.names) > queuedBatches*s.batch {
			*c = changeSet{all: true}
		}
	})
}

// A registryWatcher tells the fleets of changes to devices and groups.
type registryWatcher struct{ s *Service }

// DeviceChanged implements devices.Watcher.
func (w registryWatcher) DeviceChanged(org auth.OrgID, name records.DeviceName) {
	w.s.touch(device{org, name.Type, name.ID})
}

// OrgChanged implements devices.Watcher.
func (w registryWatcher) OrgChanged(org auth.OrgID) {
	w.s.noteChange(org, func(c *changeSet) { *c = changeSet{all: true} })
}

// ChangingGroup implements devices.Dependent.
func (w registryWatcher) ChangingGroup(_ context.Context, tx *store.Tx, org auth.OrgID, _ string, in, out []records.DeviceName) error {
	moved := slices.Concat(in, out)
	tx.UnlessUndone(func() {
		for _, name := range moved {
			w.DeviceChanged(org, name)
		}
	})
	return nil
}

// DeletingDevice implements devices.Dependent. It takes the device out of the counts.
func (w registryWatcher) DeletingDevice(ctx context.Context, tx *store.Tx, org auth.OrgID, name records.DeviceName) error {
	return w.s.editProgress(ctx, tx, device{org, name.Type, name.ID}, func(_ string, p *progress) { *p = progress{} })
}

// editProgress changes a device's progress in each fleet that lists it.
func (s *Service) editProgress(ctx context.Context, tx *store.Tx, d device, edit func(fleet string, p *progress)) error {
	tx.UnlessUndone(func() { s.touch(d) })
	type row struct {
		stored storedProgress
		fleet  fleet // only its name and orders
	}
	fields := func(r *row) []any {
		return append(r.stored.fields(), &r.fleet.org, &r.fleet.name, &r.fleet.orders.pending, &r.fleet.orders.last)
	}
	rows, err := store.Collect(ctx, tx, fields, `SELECT `+progressColumns+`, f.org, f.name, f.orders, f.last_order
		FROM edge_fleet f CROSS JOIN edge_fleet_device m
		WHERE f.org = $1 AND m.org = $1 AND m.fleet = f.name AND m.type = $2 AND m.device = $3`, d.args()...)
	if err != nil {
		return err
	}
	for _, r := range rows {
		m := member{device: d, stored: r.stored}
		m.catchUp(r.fleet)
		edit(r.fleet.name, &m.progress)
		if err := s.saveMembers(ctx, tx, r.fleet, []member{m}); err != nil {
			return err
		}
	}
	return nil
}
