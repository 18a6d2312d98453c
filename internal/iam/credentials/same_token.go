package credentials

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// IsDeviceToken reports whether token is the present one of a device. Only somebody who may change the device may ask.
func (r *Service) IsDeviceToken(ctx context.Context, a iam.Actor, org auth.OrgID, name records.DeviceName, token secret.String) (bool, error) {
	ctx, _, err := r.devices.Reach(ctx, a, org, rbac.DeviceWrite, rbac.Device{Type: name.Type, ID: name.ID})
	if err != nil {
		return false, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (bool, error) {
		d, err := records.ReadDevice(ctx, tx, org, name.Type, name.ID)
		if err != nil {
			return false, err
		}
		table, where, args := records.TokenRow(d.Principal())
		hash, err := store.Value[[]byte](ctx, tx, `SELECT token_hash FROM `+table+` WHERE `+where, args...)
		if err != nil {
			return false, err
		}
		return r.tokens.Check(d.Principal(), hash, token), nil
	})
}
