package devices

import (
	"context"
	"fmt"
	"slices"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file keeps the grants of gateways with limited credentials in step with groups, and says for which devices they cannot act.

func isCutOff(ctx context.Context, from store.Viewer, d records.Device) (bool, error) {
	const q = `SELECT EXISTS (SELECT 1` + records.FromDevice + `AND ` + records.CutOffFromGateway + `)`
	cutOff, err := store.Value[bool](ctx, from, q, d.Org, d.Type, d.ID)
	return cutOff, errs.While("compare a device with its gateway's credentials", err)
}

func cutOffReason(gateway, device string) string {
	return fmt.Sprintf("gateway %s cannot act for %s, because it has a credential from an account that is limited to other groups", gateway, device)
}

func cutOffWarning(gateway, device string) string {
	return cutOffReason(gateway, device) + "; " + replaceCredentials
}

// GatewayWarning says why a device's gateway does not act for it, or why a gateway does not act for all its devices.
// It returns "" if nothing is wrong.
func (r *Service) GatewayWarning(ctx context.Context, a iam.Actor, d records.Device) (string, error) {
	if d.Gateway == "" && d.Class != records.ClassGateway {
		return "", nil
	}
	ctx, reach, err := r.Reach(ctx, a, d.Org, rbac.DeviceRead, rbac.Device(d.Name()))
	if err != nil {
		return "", err
	}
	if d.Class == records.ClassGateway {
		return reach.warningOfGateway(ctx, r.core, d)
	}
	cutOff, err := isCutOff(ctx, r.core, d)
	if err != nil || !cutOff {
		return "", err
	}
	return cutOffWarning(d.Gateway, d.Name().String()), nil
}

// warningOfGateway names the first device within x that a gateway cannot act for.
func (x Reach) warningOfGateway(ctx context.Context, from store.Viewer, gateway records.Device) (string, error) {
	limited, err := records.CountLimitedCredentials(ctx, from, gateway)
	if err != nil || limited == 0 {
		return "", err
	}
	reached, args := x.Where("d", []any{gateway.Org, gateway.Type, gateway.ID})
	query := `SELECT d.type, d.id` + records.FromAttached + `AND ` + reached + ` AND ` + records.CutOffFromGateway + ` LIMIT 2`
	names, err := records.ReadNames(ctx, from, query, args...)
	if err != nil || len(names) == 0 {
		return "", errs.While("compare a gateway's devices with its credentials", err)
	}
	which := names[0].String()
	if len(names) > 1 {
		which += " and others"
	}
	return cutOffWarning(gateway.Name().String(), which), nil
}

// A limitedAttachment is a device whose gateway has a limited credential.
type limitedAttachment struct {
	device, gateway records.DeviceName
	cutOff          bool
}

func (x *limitedAttachment) fields() []any {
	return []any{&x.device.Type, &x.device.ID, &x.gateway.Type, &x.gateway.ID, &x.cutOff}
}

// limitedAttachments returns those among some devices. In most organisations it costs one lookup.
func limitedAttachments(ctx context.Context, tx *store.Tx, org auth.OrgID, names []records.DeviceName) ([]limitedAttachment, error) {
	exist, err := store.Value[bool](ctx, tx, `SELECT EXISTS (SELECT 1 FROM gateway_credential WHERE org = $1)`, org)
	if err != nil || !exist {
		return nil, errs.While("look for limited credentials", err)
	}
	var all []limitedAttachment
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org}}
		query := `SELECT d.type, d.id, d.gateway_type, d.gateway_id, ` + records.CutOffFromGateway + records.FromDevices +
			`AND (d.type, d.id) IN ` + records.NameList(&q, some) + `
			AND EXISTS (SELECT 1 FROM gateway_credential c WHERE c.org = d.org AND c.type = d.gateway_type AND c.device = d.gateway_id)`
		found, err := store.Collect(ctx, tx, (*limitedAttachment).fields, query, q.Args...)
		if err != nil {
			return nil, fmt.Errorf("look for devices of limited gateways: %w", err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// affectLimitedGateways adds the gateways to e whose grants depend on the groups of some devices.
// It prunes their credentials, so that no device is cut off by one that has expired.
func (r *Service) affectLimitedGateways(ctx context.Context, tx *store.Tx, names []records.DeviceName, e *iam.Effect) error {
	attachments, err := limitedAttachments(ctx, tx, e.Org, names)
	if err != nil {
		return err
	}
	var gateways []records.DeviceName
	for _, x := range attachments {
		if slices.Contains(gateways, x.gateway) {
			continue
		}
		gateways = append(gateways, x.gateway)
		if err := r.pruneCredentials(ctx, tx, x.gateway, e); err != nil {
			return err
		}
	}
	e.Affected = append(e.Affected, records.GatewayPrincipals(e.Org, gateways)...)
	return nil
}

// warnOfCutOff warns the caller about those new or moved devices for which their gateway cannot act.
func warnOfCutOff(ctx context.Context, tx *store.Tx, org auth.OrgID, names ...records.DeviceName) error {
	attachments, err := limitedAttachments(ctx, tx, org, names)
	for _, x := range attachments {
		if x.cutOff {
			iam.Warn(ctx, tx, "%s", cutOffWarning(x.gateway.String(), x.device.String()))
		}
	}
	return err
}

// removeGroupFromCredentials ends the reach that a deleted group gave to the credentials of gateways.
func (r *Service) removeGroupFromCredentials(ctx context.Context, tx *store.Tx, by Reach, group string, e *iam.Effect) error {
	if err := r.pruneCredentials(ctx, tx, records.DeviceName{}, e); err != nil { // of all gateways
		return err
	}
	const q = `SELECT DISTINCT c.type, c.device FROM gateway_credential_group g CROSS JOIN gateway_credential c
		WHERE g.org = $1 AND g.group_id = $2 AND c.org = g.org AND c.id = g.credential AND c.incident = '' ORDER BY c.type, c.device`
	gateways, err := records.ReadNames(ctx, tx, q, e.Org, group)
	if err != nil {
		return fmt.Errorf("list the gateways that are limited to a group: %w", err)
	}
	e.Affected = append(e.Affected, records.GatewayPrincipals(e.Org, gateways)...)
	visible, err := Selection{reach: by}.Among(ctx, tx, gateways)
	if err != nil {
		return err
	}
	for _, gateway := range visible {
		iam.Warn(ctx, tx, "gateway %s has a credential from an account of this group, and no longer acts for the group's devices; %s", gateway, replaceCredentials)
	}
	return store.Exec(ctx, tx, `DELETE FROM gateway_credential_group WHERE org = $1 AND group_id = $2`, e.Org, group)
}
