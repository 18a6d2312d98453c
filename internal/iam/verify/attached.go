package verify

import (
	"context"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// AttachedTo returns the gateway that acts for a device. It returns the zero
// Principal if there is none, or no such device. It checks no permission.
func (r *Service) AttachedTo(ctx context.Context, device auth.Principal) (auth.Principal, error) {
	const q = `SELECT gateway_type || ':' || gateway_id` + records.FromDevice + `AND gateway_id <> '' AND NOT ` + records.CutOffFromGateway
	typ, id := device.TypeAndID()
	names, err := store.Column[string](iam.ForOrg(ctx, device.Org), r.core, q, device.Org, typ, id)
	if len(names) == 0 {
		return auth.Principal{}, err
	}
	return auth.Principal{Org: device.Org, Kind: auth.Gateway, ID: names[0]}, nil
}
