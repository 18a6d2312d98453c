package devices

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// This file keeps the credentials of a device within the rights of whoever issues them.
// records/gateway_credentials.go states the invariant for gateways.

// replaceCredentials is the remedy for a gateway that limited credentials restrict.
const replaceCredentials = "an account without limits must rotate the gateway's token, and revoke the certificates that the limited one enrolled"

// Issue is Change for giving a device a token or, with the id of one, an enrolment token.
func Issue(ctx context.Context, r *Service, a iam.Actor, org auth.OrgID, name records.DeviceName, action, enrolment string,
	do func(*store.Tx, records.Device, *iam.Effect) error) error {
	ctx, reach, err := r.Reach(ctx, a, org, rbac.DeviceCredential, rbac.Device(name))
	if err != nil {
		return err
	}
	return r.change(ctx, a, reach, name, action, func(tx *store.Tx, d records.Device, e *iam.Effect) error {
		if err := reach.checkMayIssue(ctx, tx, d); err != nil {
			return err
		}
		if err := do(tx, d, e); err != nil {
			return err
		}
		if reach.limited && enrolment != "" {
			if err := store.Exec(ctx, tx, `UPDATE enrolment SET limited = TRUE WHERE org = $1 AND id = $2`, org, enrolment); err != nil {
				return fmt.Errorf("mark enrolment: %w", err)
			}
		}
		switch {
		case d.Class != records.ClassGateway:
			return nil
		case reach.limited:
			return r.limitCredential(ctx, tx, reach, d, enrolment, e)
		case enrolment == "": // the owner need not wait for them to expire to lift the gateway's limit
			return withdrawLimitedEnrolments(ctx, tx, org, name)
		}
		return nil
	})
}

// checkMayIssue refuses a limited account a credential that could register devices, or use the topics of others.
func (x Reach) checkMayIssue(ctx context.Context, tx *store.Tx, d records.Device) error {
	if !x.limited {
		return nil
	}
	if d.Registers {
		return errs.E(errs.Denied, "gateway %s registers new devices, which you may not create; ask somebody whose rights are not limited", d.Name())
	}
	confined, err := keepsToOwnTopics(ctx, tx, d)
	if err != nil || confined {
		return err
	}
	return errs.E(errs.Denied, "the organisation's topic rules let %s use topics that are not its own; "+
		"ask somebody whose rights are not limited to do this, or to run: keepmq type set %s --confine", d.Name(), d.Type)
}

// keepsToOwnTopics reports whether every topic that a device may publish on or receive depends on its name.
func keepsToOwnTopics(ctx context.Context, tx *store.Tx, d records.Device) (bool, error) {
	o, err := records.ReadOrg(ctx, tx, d.Org)
	if err != nil {
		return false, err
	}
	if o.Profile == records.ProfileIoT2 {
		return true, nil
	}
	topics, err := records.ReadTopics(ctx, tx, d.Org)
	if err != nil {
		return false, err
	}
	if m := topics.Of(d.Type); m != nil && m.Confine {
		return true, nil
	}
	stored, err := store.Value[string](ctx, tx, `SELECT rules`+records.FromOrg, d.Org)
	if err != nil {
		return false, fmt.Errorf("read topic rules: %w", err)
	}
	rules, err := access.StoredRules(stored)
	if err != nil {
		return false, err
	}
	for _, rule := range rules {
		filter := rule.Filter.String()
		own := strings.Contains(filter, "%u") || (strings.Contains(filter, "%c") && !o.AnyClient)
		if !own && !rule.Deny && rule.Action != auth.Subscribe {
			return false, nil
		}
	}
	return true, nil
}

// limitCredential stores a gateway's new credential with the groups of its issuer. The gateway is as it was before the change.
func (r *Service) limitCredential(ctx context.Context, tx *store.Tx, by Reach, gateway records.Device, enrolment string, e *iam.Effect) error {
	if err := r.pruneCredentials(ctx, tx, gateway.Name(), e); err != nil { // ended ones take no room
		return err
	}
	c := records.LimitedCredential{ID: enrolment, Groups: by.groups}
	if enrolment == "" {
		id, err := tokens.NewUID()
		if err != nil {
			return err
		}
		c.ID, c.TokenVersion = id, gateway.TokenVersion+1
	}
	e.AddDetail("groups", strings.Join(by.groups, " "))
	return records.InsertLimitedCredential(ctx, tx, gateway, c)
}

// withdrawLimitedEnrolments ends the enrolment tokens that limited accounts have made for some devices.
func withdrawLimitedEnrolments(ctx context.Context, tx *store.Tx, org auth.OrgID, names ...records.DeviceName) error {
	for some := range slices.Chunk(names, records.NamesAtOnce) {
		q := iam.Statement{Args: []any{org}}
		remove := `DELETE FROM enrolment WHERE org = $1 AND limited AND (type, device) IN ` + records.NameList(&q, some)
		count, err := store.Affected(ctx, tx, remove, q.Args...)
		if err != nil {
			return fmt.Errorf("withdraw enrolments: %w", err)
		}
		if count > 0 {
			iam.Warn(ctx, tx, "the enrolment tokens that limited accounts made for %s are withdrawn", nameOrCount(names))
		}
	}
	return nil
}

// withdrawOnLeaving is withdrawLimitedEnrolments for the devices that leave a group, if that can grant access.
func withdrawOnLeaving(ctx context.Context, tx *store.Tx, org auth.OrgID, group string, out []records.DeviceName) error {
	if len(out) == 0 {
		return nil
	}
	g, err := records.ReadGroup(ctx, tx, org, group)
	if err != nil || g.Reported {
		return err
	}
	return withdrawLimitedEnrolments(ctx, tx, org, out...)
}

func (r *Service) pruneCredentials(ctx context.Context, tx *store.Tx, gateway records.DeviceName, e *iam.Effect) error {
	widened, err := records.PruneLimitedCredentials(ctx, tx, e.Org, gateway, r.core.Now())
	e.Affected = append(e.Affected, widened...)
	return err
}

// checkCredentialsCover refuses a device that has just been attached, if its gateway could not act for it.
func (r *Service) checkCredentialsCover(ctx context.Context, tx *store.Tx, d records.Device, e *iam.Effect) error {
	if err := r.pruneCredentials(ctx, tx, records.SplitName(d.Gateway), e); err != nil {
		return err
	}
	cutOff, err := isCutOff(ctx, tx, d)
	if err != nil || !cutOff {
		return err
	}
	return errs.E(errs.Conflict, "%s; choose another gateway, or %s", cutOffReason(d.Gateway, d.Name().String()), replaceCredentials)
}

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
	ctx, _, err := r.access.Permit(ctx, a, d.Org, rbac.DeviceRead, rbac.Device(d.Name()))
	if err != nil {
		return "", err
	}
	if d.Class == records.ClassGateway {
		return warningOfGateway(ctx, r.core, d)
	}
	cutOff, err := isCutOff(ctx, r.core, d)
	if err != nil || !cutOff {
		return "", err
	}
	return cutOffWarning(d.Gateway, d.Name().String()), nil
}

func warningOfGateway(ctx context.Context, from store.Viewer, gateway records.Device) (string, error) {
	limited, err := records.CountLimitedCredentials(ctx, from, gateway)
	if err != nil || limited == 0 {
		return "", err
	}
	const q = `SELECT EXISTS (SELECT 1` + records.FromAttached + `AND ` + records.CutOffFromGateway + `)`
	some, err := store.Value[bool](ctx, from, q, gateway.Org, gateway.Type, gateway.ID)
	if err != nil || !some {
		return "", errs.While("compare a gateway's devices with its credentials", err)
	}
	return cutOffWarning(gateway.Name().String(), "some of its devices"), nil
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
func affectLimitedGateways(ctx context.Context, tx *store.Tx, names []records.DeviceName, e *iam.Effect) error {
	attachments, err := limitedAttachments(ctx, tx, e.Org, names)
	var gateways []records.DeviceName
	for _, x := range attachments {
		gateways = append(gateways, x.gateway)
	}
	e.Affected = append(e.Affected, records.GatewayPrincipals(e.Org, without(gateways, nil))...)
	return err
}

// warnOfCutOff tells the caller for which of some new or moved devices their gateway cannot act.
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
func removeGroupFromCredentials(ctx context.Context, tx *store.Tx, by Reach, group string, e *iam.Effect) error {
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
