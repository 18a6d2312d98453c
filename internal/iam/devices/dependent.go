package devices

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Dependent stores something that must change together with devices and groups. It is called inside
// the transaction, before the change is made. An error undoes the change.
type Dependent interface {
	// ChangingGroup reports that devices join or leave a group. Devices leave a group before the group, or the device itself, is deleted.
	ChangingGroup(ctx context.Context, tx *store.Tx, org auth.OrgID, group string, in, out []records.DeviceName) error
	DeletingDevice(ctx context.Context, tx *store.Tx, org auth.OrgID, d records.DeviceName) error
}

// AddDependent has d take part in all later changes. Call it before the Service is used.
func (r *Service) AddDependent(d Dependent) { r.dependents = append(r.dependents, d) }

func (r *Service) tellDependents(tell func(Dependent) error) error {
	for _, d := range r.dependents {
		if err := tell(d); err != nil {
			return err
		}
	}
	return nil
}
