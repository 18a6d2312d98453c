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

// replaceCredentials is the advice for a gateway that is restricted by limited credentials.
const replaceCredentials = "an account without limits must rotate the gateway's token, " +
	"retire the previous one, and revoke certificates that the limited one enrolled"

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
		if err := WarnOfLoginClient(ctx, tx, org, name); err != nil {
			return err
		}
		if err := do(tx, d, e); err != nil {
			return err
		}
		switch {
		case reach.limited:
			return r.limitCredential(ctx, tx, reach, d, enrolment, e)
		case enrolment == "":
			return r.withdrawLimitedCredentials(ctx, tx, d, e)
		}
		return nil
	})
}

// withdrawLimitedCredentials runs after a rotation by an account without limits. It withdraws the enrolment tokens that limited
// accounts have issued, and warns if a gateway has other credentials from such accounts.
func (r *Service) withdrawLimitedCredentials(ctx context.Context, tx *store.Tx, d records.Device, e *iam.Effect) error {
	err := withdrawLimitedEnrolments(ctx, tx, d.Org, d.Name())
	if err != nil || d.Class != records.ClassGateway {
		return err
	}
	if err := r.pruneCredentials(ctx, tx, d.Name(), e); err != nil {
		return err
	}
	left, err := records.CountLimitedCredentials(ctx, tx, d)
	if left > 0 {
		iam.Warn(ctx, tx, "gateway %s stays limited to groups, by its previous token or a certificate; "+
			"end those with keepmq credential retire and keepmq cert revoke", d.Name())
	}
	return err
}

// checkMayIssue stops a limited account from issuing a credential that could register devices, or use the topics of other devices.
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

// limitCredential ties a device's new credential to the groups of its issuer. The device is as it was before the change.
func (r *Service) limitCredential(ctx context.Context, tx *store.Tx, by Reach, d records.Device, enrolment string, e *iam.Effect) error {
	if enrolment != "" {
		if err := store.Exec(ctx, tx, `UPDATE enrolment SET limited = TRUE WHERE org = $1 AND id = $2`, d.Org, enrolment); err != nil {
			return fmt.Errorf("mark enrolment: %w", err)
		}
	}
	if d.Class != records.ClassGateway {
		return nil
	}
	if err := r.pruneCredentials(ctx, tx, d.Name(), e); err != nil { // expired credentials do not count
		return err
	}
	c := records.LimitedCredential{ID: enrolment, Groups: by.groups}
	if enrolment == "" {
		id := tokens.NewUID()
		c.ID, c.TokenVersion = id, d.TokenVersion+1
	}
	e.AddDetail("groups", strings.Join(by.groups, " "))
	return records.InsertLimitedCredential(ctx, tx, d, c)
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
