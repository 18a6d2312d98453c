package command

import (
	"cmp"
	"context"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/device/fleetwalk"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// NeedsBroadcast ends the error for a command to more devices than one answer can list. The command line matches this text.
const NeedsBroadcast = "send it as a broadcast, with POST /command-broadcasts"

// Selector returns the devices of a request that names none.
func (r Request) Selector() selector.Selector {
	return selector.Selector{Type: r.Type, Group: r.Group, Where: r.Where}
}

// Audience describes the devices of a broadcast. Only the request of a Batch can lack a selector.
func (r Request) Audience() string {
	if r.Selector().IsZero() {
		return "the devices of an automation"
	}
	return r.Selector().String()
}

// walk returns a walk through the devices of a request that names none.
func (s *Service) walk(reach devices.Reach, r Request) fleetwalk.Walk {
	return fleetwalk.Walk{DB: s.cfg.DB, Reach: reach, Selector: r.Selector(), Size: s.batch}
}

// selectFirst returns the devices of a request, or an error if it has none. It stops reading once it has enough.
func (s *Service) selectFirst(ctx context.Context, reach devices.Reach, r Request, enough int) ([]records.DeviceName, error) {
	if len(r.Devices) > 0 {
		return r.Devices, nil
	}
	if err := reach.CheckCondition(ctx, s.cfg.DB, r.Where); err != nil {
		return nil, err
	}
	first, err := s.walk(reach, r).First(ctx, enough)
	if err != nil {
		return nil, err
	}
	switch {
	case len(first.Devices) > 0:
		return first.Devices, nil
	case r.Type == "" && r.Where == "":
		return nil, errs.E(errs.Conflict, "group %q has no devices", r.Group)
	case r.Group == "" && r.Where == "":
		return nil, errs.E(errs.Conflict, "device type %q has no devices that you may send commands to", r.Type)
	}
	return nil, errs.E(errs.Conflict, "no device that you may send commands to matches; try the choice with keepmq device list")
}

// readNamed returns the devices that a request names, each once. They must be enabled.
func readNamed(ctx context.Context, tx *store.Tx, reach devices.Reach, names []records.DeviceName) (all []records.Device, _ error) {
	seen := map[records.DeviceName]bool{}
	for _, name := range names {
		if seen[name] {
			continue
		}
		seen[name] = true
		d, err := reach.Device(ctx, tx, name.Type, name.ID)
		if err != nil {
			return nil, err
		}
		if d.Disabled {
			return nil, errs.E(errs.Conflict, "device %s:%s is disabled; enable it first", d.Type, d.ID)
		}
		all = append(all, d)
	}
	return all, nil
}

// readSelected returns the selected devices that still exist. A disabled one gets its command too,
// which waits as it does for one that is offline.
func readSelected(ctx context.Context, tx *store.Tx, org auth.OrgID, names []records.DeviceName) (all []records.Device, _ error) {
	all = make([]records.Device, 0, len(names))
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org}}
		query := `SELECT ` + records.DeviceColumns + records.FromDevices + `AND (d.type, d.id) IN ` + records.NameList(&q, some)
		found, err := store.List(ctx, tx, (*records.Device).ScanRow, query, q.Args...)
		if err != nil {
			return nil, errs.While("read devices", err)
		}
		slices.SortFunc(found, func(a, b records.Device) int { return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID)) })
		all = append(all, found...)
	}
	return all, nil
}
