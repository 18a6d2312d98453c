package orgs

import (
	"context"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// MayReadAudit decides whose part of the audit record a may read who asks for
// that of org, or with "" for all that is to be had: for an API key its own
// organisation's, for an administrator of the installation what concerns that. Of
// an organisation they see what administrators did to it, also when it was deleted,
// and more as everybody else: as a member, or by its leave.
func (r *Service) MayReadAudit(ctx context.Context, a iam.Actor, org auth.OrgID) (audit.Scope, error) {
	switch {
	case a.Principal.Kind == auth.System && a.Admin:
		return audit.Scope{Org: org, All: org == ""}, nil
	case a.Admin && org == "":
		return audit.Scope{All: true, Operation: true}, nil
	case org == "":
		org = a.Principal.Org
	}
	if org == "" {
		return audit.Scope{}, errs.E(errs.Denied, "only an administrator may read the whole audit log; name an organisation")
	}
	_, _, err := r.access.Permit(ctx, a, org, rbac.AuditRead, rbac.WholeOrg)
	if code := errs.CodeOf(err); err != nil && a.Admin && (code == errs.Denied || code == errs.NotFound) {
		return audit.Scope{Org: org, Operation: true}, nil
	}
	if err != nil {
		return audit.Scope{}, err
	}
	return audit.Scope{Org: org}, nil
}

// AuditDays returns for how many days the texts of audit records are kept, as it
// was set; 0: for ever; nil: as it is configured.
func (r *Service) AuditDays(ctx context.Context, a iam.Actor) (*int, error) {
	if err := a.MayAdminister(); err != nil {
		return nil, err
	}
	return store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) (*int, error) {
		return audit.Days(ctx, tx)
	})
}

// SetAuditDays sets for how many days the texts of audit records are kept.
func (r *Service) SetAuditDays(ctx context.Context, a iam.Actor, days *int) error {
	if err := a.MayAdminister(); err != nil {
		return err
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		before, err := audit.Days(ctx, tx)
		if err != nil {
			return iam.Effect{}, err
		}
		said := func(days *int) any {
			if days == nil {
				return nil
			}
			return *days
		}
		return iam.Effect{Action: "audit.retention", Target: "audit",
			Detail: map[string]any{"days": said(days), "before": said(before)}}, audit.SetDays(ctx, tx, days)
	})
}
