package devices

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// gatewayGroup returns the name of the resource group of gateway "type:id".
func gatewayGroup(org auth.OrgID, gateway string) string {
	return records.GatewayGroups + string(org) + ":" + gateway
}

// GatewayGroup returns the name of the resource group that a gateway has.
func GatewayGroup(d records.Device) string { return gatewayGroup(d.Org, d.Type+":"+d.ID) }

// ChangeGatewayGroup attaches devices to the gateway whose resource group it is, and
// detaches others from it. ok is false if it is the group of none: then nothing is done.
// A device of another gateway is not taken from that.
func (r *Service) ChangeGatewayGroup(ctx context.Context, a iam.Actor, org auth.OrgID, group string, in, out []records.DeviceName) (ok bool, err error) {
	typ, id, ok := records.GatewayOf(org, group)
	if !ok {
		return false, nil
	}
	gateway := typ + ":" + id
	for _, d := range in {
		now, err := r.Device(ctx, a, org, d.Type, d.ID)
		if err != nil {
			return true, err
		}
		if now.Gateway != "" && now.Gateway != gateway {
			return true, errs.E(errs.Conflict, "device %q of type %q is attached to gateway %s; detach it first", d.ID, d.Type, now.Gateway)
		}
	}
	for _, d := range in {
		if err := r.SetDeviceGateway(ctx, a, org, d.Type, d.ID, gateway); err != nil {
			return true, err
		}
	}
	for _, d := range out {
		now, err := r.Device(ctx, a, org, d.Type, d.ID)
		if err == nil && now.Gateway == gateway {
			err = r.SetDeviceGateway(ctx, a, org, d.Type, d.ID, "")
		}
		if err != nil {
			return true, err
		}
	}
	return true, nil
}

// AffectGatewayGroup is AffectHolders if somebody is limited to the resource group
// of a gateway ("type:id"; empty: none), whose devices change.
func AffectGatewayGroup(ctx context.Context, tx *store.Tx, org auth.OrgID, gateway string, e *iam.Effect) error {
	if gateway == "" {
		return nil
	}
	return affectHoldersOf(ctx, tx, org, gatewayGroup(org, gateway), e)
}
