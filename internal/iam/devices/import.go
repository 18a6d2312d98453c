package devices

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// ImportOptions say what ImportDevices changes.
type ImportOptions struct {
	Update         bool // give existing devices the details that are not empty
	UpdateMetadata bool // also set the keys of their metadata
	DryRun         bool // change nothing
}

// An ImportedDevice is the outcome of ImportDevices for one device. In a dry run it is what
// would happen to a valid one.
type ImportedDevice struct {
	MadeDevice
	Existed bool
	Updated bool
}

// ImportDevices creates the devices that do not exist, in their order. Existing devices keep their tokens and gateways. It needs only
// the permissions for the changes that are necessary. It changes nothing if the actor may not create one of the missing devices.
func (r *Service) ImportDevices(ctx context.Context, a iam.Actor, org auth.OrgID, all []NewDevice, o ImportOptions) ([]ImportedDevice, error) {
	existing, err := r.existing(ctx, a, org, all)
	if err != nil {
		return nil, err
	}
	outcomes := make([]ImportedDevice, len(all))
	var missing, described []int // indexes into all
	for i, d := range all {
		found, ok := existing[records.DeviceName{Type: d.Type, ID: d.ID}]
		if !ok {
			outcomes[i].Device = d.Device
			missing = append(missing, i)
			continue
		}
		outcomes[i].Device, outcomes[i].Existed = found, true
		if o.Update && (d.Info != (records.DeviceInfo{}) || o.UpdateMetadata && d.Metadata != "") {
			outcomes[i].Updated = true
			described = append(described, i)
		}
	}
	if o.DryRun {
		return outcomes, nil
	}
	if err := r.createMissing(ctx, a, org, all, missing, outcomes); err != nil {
		return nil, err
	}
	// From here on errors go into the outcomes, which hold the new tokens.
	for some := range slices.Chunk(described, bulkAtOnce) {
		err := r.describeSome(ctx, a, org, all, some, o.UpdateMetadata)
		for _, i := range some {
			outcomes[i].Updated, outcomes[i].Err = err == nil, err
		}
	}
	return outcomes, nil
}

// existing returns those of the devices that exist and that a may see.
func (r *Service) existing(ctx context.Context, a iam.Actor, org auth.OrgID, all []NewDevice) (map[records.DeviceName]records.Device, error) {
	names := make([]records.DeviceName, len(all))
	for i, d := range all {
		names[i] = records.DeviceName{Type: d.Type, ID: d.ID}
	}
	found, err := r.DevicesNamed(ctx, a, org, names)
	if err != nil {
		return nil, err
	}
	byName := make(map[records.DeviceName]records.Device, len(found))
	for _, d := range found {
		byName[records.DeviceName{Type: d.Type, ID: d.ID}] = d
	}
	return byName, nil
}

// createMissing creates the devices at some indexes of all, and sets their outcomes.
func (r *Service) createMissing(ctx context.Context, a iam.Actor, org auth.OrgID, all []NewDevice, indexes []int, outcomes []ImportedDevice) error {
	if len(indexes) == 0 {
		return nil
	}
	wanted := make([]NewDevice, len(indexes))
	for n, i := range indexes {
		wanted[n] = all[i]
	}
	made, err := r.CreateDevices(ctx, a, org, wanted)
	if err != nil {
		return err
	}
	for n, i := range indexes {
		outcomes[i].MadeDevice = made[n]
		if errs.CodeOf(made[n].Err) != errs.Conflict {
			continue
		}
		// It is in the list twice, or somebody else has just created it.
		if found, err := r.Device(ctx, a, org, wanted[n].Type, wanted[n].ID); err == nil {
			outcomes[i] = ImportedDevice{MadeDevice: MadeDevice{Device: found}, Existed: true}
		}
	}
	return nil
}

// describeSome stores the details of the devices at some indexes of all, in one transaction.
func (r *Service) describeSome(ctx context.Context, a iam.Actor, org auth.OrgID, all []NewDevice, indexes []int, withMetadata bool) error {
	return r.core.Atomically(ctx, a, org, func(ctx context.Context) error {
		for _, i := range indexes {
			info, err := json.Marshal(all[i].Info) // it omits empty fields
			if err != nil {
				return err
			}
			change := records.DetailsChange{Info: info}
			if withMetadata {
				change.SomeMetadata = cmp.Or(all[i].StatedMetadata, all[i].Metadata) // a device that was read back has both
			}
			if _, err := r.DescribeDevice(ctx, a, org, all[i].Type, all[i].ID, change); err != nil {
				return err
			}
		}
		return nil
	})
}
