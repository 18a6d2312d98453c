package devices

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A gateway is shared, for an account that is limited to groups, if it carries a device outside those groups.
// Whoever controls a gateway controls its devices, so the account may see a shared gateway but not control it.

// WhereShared returns the condition that a row d of device is a shared gateway for x. Its arguments are as for Where.
func (x Reach) WhereShared(args []any) (string, []any) {
	if len(x.groups) == 0 { // it reaches all devices, or none
		return "FALSE", args
	}
	q := iam.Statement{Args: args}
	shared := records.CarriesOutside(&q, x.org, x.groups)
	return shared, q.Args
}

// SharedAmong returns those of the names that are shared gateways for x.
func (x Reach) SharedAmong(ctx context.Context, from store.Viewer, names []records.DeviceName) ([]records.DeviceName, error) {
	if !x.limited {
		return nil, nil
	}
	var shared []records.DeviceName
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		where, args := x.WhereShared([]any{x.org})
		q := iam.Statement{Args: args}
		query := `SELECT d.type, d.id` + records.FromDevices + `AND (d.type, d.id) IN ` + records.NameList(&q, some) + ` AND ` + where
		found, err := records.ReadNames(ctx, from, query, q.Args...)
		if err != nil {
			return nil, fmt.Errorf("look for shared gateways: %w", err)
		}
		shared = append(shared, found...)
	}
	return shared, nil
}

// CheckUnshared refuses the shared gateways among devices that x reaches.
func (x Reach) CheckUnshared(ctx context.Context, from store.Viewer, names ...records.DeviceName) error {
	shared, err := x.SharedAmong(ctx, from, names)
	if err != nil || len(shared) == 0 {
		return err
	}
	return records.SharedGateway(shared[0])
}

// Controlled returns a device if the actor has permission p for it and for all devices that are attached to it.
func Controlled(ctx context.Context, r *Service, a iam.Actor, p rbac.Permission, org auth.OrgID, typ, id string) (records.Device, error) {
	ctx, reach, err := r.Reach(ctx, a, org, p, rbac.Device{Type: typ, ID: id})
	if err != nil {
		return records.Device{}, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (records.Device, error) {
		d, err := reach.Device(ctx, tx, typ, id)
		if err != nil {
			return d, err
		}
		return d, reach.CheckUnshared(ctx, tx, d.Name())
	})
}
