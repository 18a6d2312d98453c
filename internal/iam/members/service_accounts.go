package members

import (
	"context"
	"fmt"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// maxServices is how many service accounts an organisation may have.
const maxServices = 1000

// Lasting refuses an API key where something is made that stays good without it:
// nobody who steals one leaves something behind.
func Lasting(a iam.Actor) error {
	if a.Principal.Kind == auth.Application || a.Scoped {
		return errs.E(errs.Denied, "only a person can give a service account rights or API keys")
	}
	return nil
}

// Services lists the service accounts of an organisation.
func (r *Service) Services(ctx context.Context, a iam.Actor, org auth.OrgID) ([]records.Service, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.MemberRead)
	if err != nil {
		return nil, err
	}
	q := iam.Statement{Args: []any{org, maxServices}}
	query := `SELECT ` + records.ServiceColumns + ` FROM service_account WHERE org = $1 AND ` + side.Services(&q) + ` ORDER BY id LIMIT $2`
	return iam.List[records.Service](ctx, r.core, query, q.Args...)
}

// Service returns one service account.
func (r *Service) Service(ctx context.Context, a iam.Actor, org auth.OrgID, id string) (records.Service, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.MemberRead)
	if err != nil {
		return records.Service{}, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (records.Service, error) {
		if err := side.CheckService(ctx, tx, id); err != nil {
			return records.Service{}, err
		}
		return records.ReadService(ctx, tx, org, id)
	})
}

// PutService makes a service account without API keys, or changes what those of
// one may do, at once. Nobody gives or takes rights that they do not have.
func (r *Service) PutService(ctx context.Context, a iam.Actor, s records.Service) (records.Service, error) {
	ctx, h, err := r.access.Permit(ctx, a, s.Org, rbac.MemberWrite, rbac.SomeAccounts)
	if err == nil {
		err = Lasting(a)
	}
	if err != nil {
		return records.Service{}, err
	}
	s.Groups = iam.Tidy(s.Groups)
	var bad iam.Mistakes
	bad.Add(auth.CheckName("service account", s.ID))
	bad.Add(iam.CheckText("description", s.Description, 200))
	if err := bad.Err(); err != nil {
		return records.Service{}, err
	}
	err = r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		old, absent := records.ReadService(ctx, tx, s.Org, s.ID)
		if absent == nil && s.KeepsDescription {
			s.Description = old.Description
		}
		if absent == nil && s.KeepsLimit {
			s.Limited, s.Groups = old.Limited, old.Groups
		}
		e := iam.Effect{Org: s.Org, Action: "service.create", Target: s.ID, Detail: s.Detail()}
		if _, err := records.ReadOrg(ctx, tx, s.Org); err != nil {
			return e, err
		}
		rights, err := Given(ctx, tx, s.Org, s.Role, s.Limited, s.Groups)
		if err == nil {
			err = withinSide(a, s.Org, h, rights)
		}
		if err != nil {
			return e, err
		}
		s.Disabled, s.Created = false, r.core.Now()
		switch {
		case absent == nil:
			if err := MayService(ctx, tx, h, old); err != nil {
				return e, err
			}
			if err := withinSide(a, s.Org, h, rbac.Rights{Limited: old.Limited, Groups: old.Groups}); err != nil {
				return e, err
			}
			e.Action, s.Disabled, s.Created = "service.update", old.Disabled, old.Created
			e.Detail["before"] = old.Detail()
		case errs.CodeOf(absent) != errs.NotFound:
			return e, absent
		default:
			if err := iam.CheckRoom(ctx, tx, s.Org, "service_account", maxServices); err != nil {
				return e, err
			}
		}
		watch, err := r.access.WatchRights(ctx, tx, s.Org, s.Principal())
		if err != nil {
			return e, err
		}
		const q = `INSERT INTO service_account (org, id, description, role, limited, created_at) VALUES ($1, $2, $3, $4, $5, $6)
			ON CONFLICT (org, id) DO UPDATE SET description = excluded.description, role = excluded.role, limited = excluded.limited`
		if _, err := tx.ExecContext(ctx, q, s.Org, s.ID, s.Description, s.Role, s.Limited, s.Created.UnixMicro()); err != nil {
			return e, fmt.Errorf("write service account: %w", err)
		}
		if err := records.ReplaceGroupsOf(ctx, tx, s.Principal(), s.Groups); err != nil {
			return e, err
		}
		if err := watch.Warn(ctx, tx, a, h); err != nil {
			return e, err
		}
		return e, access.AffectHolders(ctx, tx, s.Org, &e)
	})
	if err != nil {
		return records.Service{}, err
	}
	return s, nil
}

// MayService checks that whoever has h has all that s has.
func MayService(ctx context.Context, tx *store.Tx, h rbac.Holder, s records.Service) error {
	rights, err := s.Rights(ctx, tx)
	if err != nil {
		return err
	}
	return Within(h, rights)
}

// SetServiceDisabled locks all API keys of a service account out, which is always
// possible to who may change members, or lets them in again.
func (r *Service) SetServiceDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, id string, disabled bool) error {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.MemberWrite, rbac.SomeAccounts)
	if err != nil {
		return err
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: iam.EnableAction("service", disabled), Target: id}
		s, err := serviceWithinGroups(ctx, tx, a, h, org, id)
		if err == nil && !disabled {
			err = MayService(ctx, tx, h, s)
		}
		if err != nil {
			return e, err
		}
		if _, err := tx.ExecContext(ctx, `UPDATE service_account SET disabled = $3 WHERE org = $1 AND id = $2`, org, id, disabled); err != nil {
			return e, fmt.Errorf("update service account: %w", err)
		}
		return e, access.AffectHolders(ctx, tx, org, &e)
	})
}

// DeleteService deletes a service account that has no API keys.
func (r *Service) DeleteService(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.MemberWrite, rbac.SomeAccounts)
	if err != nil {
		return err
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "service.delete", Target: id}
		s, err := serviceWithinGroups(ctx, tx, a, h, org, id)
		if err != nil {
			return e, err
		}
		if err := records.BehindNone(ctx, tx, s.Principal()); err != nil {
			if errs.CodeOf(err) == errs.Conflict {
				err = errs.E(errs.Conflict, "service account %q has API keys; delete these first, or disable it", iam.Clip(id))
			}
			return e, err
		}
		if err := records.DropGroupsOf(ctx, tx, s.Principal()); err != nil {
			return e, err
		}
		_, err = tx.ExecContext(ctx, `DELETE FROM service_account WHERE org = $1 AND id = $2`, org, id)
		return e, errs.While("delete service account", err)
	})
}

// serviceWithinGroups returns a service account that h may shut out.
func serviceWithinGroups(ctx context.Context, tx *store.Tx, a iam.Actor, h rbac.Holder, org auth.OrgID, id string) (records.Service, error) {
	s, err := records.ReadService(ctx, tx, org, id)
	if err != nil {
		return s, err
	}
	rights, err := s.Rights(ctx, tx)
	if err != nil {
		return s, err
	}
	if err := WithinGroups(h, rights); err != nil {
		return s, err
	}
	return s, records.SideOf(a, org, h, rbac.MemberWrite).CheckService(ctx, tx, id)
}
