package downlink

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A Recipient is somebody who receives and answers for a device.
type Recipient struct {
	Who auth.Principal
	// Shared says that other devices and observers may have the same credential. Only a
	// subscription that names the device then counts.
	Shared bool
}

// Recipients returns a Config.Recipients that reads them with ReadRecipients.
func Recipients(db store.DB) func(context.Context, Device) ([]Recipient, error) {
	return func(ctx context.Context, d Device) (all []Recipient, err error) {
		ctx = store.ForOrg(ctx, string(d.Org))
		return store.Read(ctx, db, func(tx *store.Tx) ([]Recipient, error) {
			return ReadRecipients(ctx, tx, d)
		})
	}
}

// ReadRecipients returns a device's own credential and its gateway. In a plain organisation it adds
// the MQTT user with the device's name and, unless its type confines it, the user whose messages
// registered it. A device that is disabled or deleted has none.
func ReadRecipients(ctx context.Context, tx *store.Tx, d Device) ([]Recipient, error) {
	device, err := records.ReadDevice(ctx, tx, d.Org, d.Type, d.ID)
	if errs.CodeOf(err) == errs.NotFound || device.Disabled {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	all := []Recipient{{Who: device.Principal()}}
	if gateway, ok := device.GatewayPrincipal(); ok {
		all = append(all, Recipient{Who: gateway})
	}
	typ, err := records.ReadType(ctx, tx, d.Org, d.Type)
	if err != nil || typ.Mapping == nil || typ.Mapping.Shared() {
		return all, err
	}
	org, err := records.ReadOrg(ctx, tx, d.Org)
	if err != nil || org.Profile != records.ProfilePlain {
		return all, err
	}
	ownUser := auth.Principal{Org: d.Org, Kind: auth.User, ID: d.ID}
	all = append(all, Recipient{Who: ownUser})
	if device.Maker.Kind == auth.User && device.Maker != ownUser && !typ.Mapping.Confine {
		all = append(all, Recipient{Who: device.Maker, Shared: true})
	}
	return all, nil
}
