package applications

import (
	"context"
	"fmt"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/resource"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// NewKey returns a new API key of org. It is a name, not a secret.
func NewKey(org auth.OrgID) string {
	return "a-" + string(org) + "-" + tokens.Random(tokens.LowLetters, 10)
}

// OrgOfKey returns the organisation that an API key names.
func OrgOfKey(key string) (auth.OrgID, bool) {
	rest, ok := strings.CutPrefix(key, "a-")
	if !ok {
		return "", false
	}
	org, tail, ok := strings.Cut(rest, "-")
	if !ok || len(tail) != 10 {
		return "", false
	}
	for _, c := range []byte(tail) {
		if strings.IndexByte(tokens.LowLetters, c) < 0 {
			return "", false
		}
	}
	id, err := auth.ParseOrgID(org)
	return id, err == nil
}

// CreateApplication creates an API key and returns its token, which is never
// shown again. It cannot have more rights than a has, nor ever will. If p.Maker is a
// service account, that stands behind it, and else a.
func (r *Service) CreateApplication(ctx context.Context, a iam.Actor, p records.Application) (records.Application, secret.String, error) {
	p.Key, p.Disabled = NewKey(p.Org), false
	return r.create(ctx, a, p)
}

func (r *Service) create(ctx context.Context, a iam.Actor, p records.Application) (records.Application, secret.String, error) {
	ctx, h, err := r.access.Permit(ctx, a, p.Org, rbac.ApplicationWrite, rbac.SomeAccounts)
	if err == nil {
		err = a.MayStandBehind()
	}
	if err != nil {
		return records.Application{}, secret.String{}, err
	}
	if p.Maker.Kind == auth.Service {
		if err := members.Lasting(a); err != nil {
			return records.Application{}, secret.String{}, err
		}
	}
	if err := p.Complete(a); err != nil {
		return records.Application{}, secret.String{}, err
	}
	if err := records.CheckEnd(p.Expires, r.core.Now()); err != nil {
		return records.Application{}, secret.String{}, err
	}
	p.Created = r.core.Now()
	f, err := r.tokens.NewFresh(p.Principal())
	if err != nil {
		return records.Application{}, secret.String{}, err
	}
	err = r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: p.Org, Action: "application.create", Target: p.Key}
		if p.Maker.Kind == auth.Service {
			if err := p.OfService(ctx, tx); err != nil {
				return e, err
			}
		}
		e.Detail = p.Detail()
		if p.Disabled {
			e.Detail["disabled"] = true
		}
		if !p.Expires.IsZero() {
			e.Detail["expires"] = records.Ending(p.Expires)
		}
		if err := r.mayMake(ctx, tx, h, p); err != nil {
			return e, err
		}
		if p.Maker.Kind == auth.Service {
			if err := records.SideOf(a, p.Org, h, rbac.ApplicationWrite).CheckService(ctx, tx, p.Maker.ID); err != nil {
				return e, err
			}
		}
		return e, Insert(ctx, r, tx, p, f)
	})
	if err != nil {
		return records.Application{}, secret.String{}, err
	}
	return p, f.Token, nil
}

// mayMake checks that whoever has h may stand behind p as it is now.
func (r *Service) mayMake(ctx context.Context, tx *store.Tx, h rbac.Holder, p records.Application) error {
	rights, err := members.Given(ctx, tx, p.Org, p.Role, p.Limited, p.Groups)
	if err != nil {
		return err
	}
	if len(p.Permissions) > 0 {
		scope, err := rbac.Parse(p.Permissions)
		if err != nil {
			return err
		}
		if more := scope &^ rights.Set; more != 0 {
			return errs.E(errs.Invalid, "permissions: role %q does not have %s; choose a role that does", p.Role, more)
		}
		rights.Set &= scope
	}
	if err := members.Within(h, rights); err != nil {
		return err
	}
	behind := 0
	for m := p.Maker; m.Kind == auth.Application; behind++ {
		if behind == records.MaxMakers {
			return errs.E(errs.Denied, "this API key descends from %d others already; have a person create it", records.MaxMakers)
		}
		maker, err := records.ReadApplication(ctx, tx, p.Org, m.ID)
		if err != nil {
			return err
		}
		if maker.Key == p.Key {
			return errs.E(errs.Denied, "an API key cannot own itself")
		}
		m = maker.Maker
	}
	return nil
}

// Insert stores a new application with the token f.
func Insert(ctx context.Context, r *Service, tx *store.Tx, p records.Application, f tokens.Fresh) error {
	if _, err := records.ReadOrg(ctx, tx, p.Org); err != nil {
		return err
	}
	uid := tokens.NewUID()
	const q = `INSERT INTO application (org, key, uid, name, token_hash, token_version, created_at, token_at, scram, role, permissions, limited, maker_kind, maker, token_until,
			disabled)
		VALUES ($1, $2, $3, $4, $5, 1, $6, $6, $7, $8, $9, $10, $11, $12, $13, $14)`
	_, err := tx.ExecContext(ctx, q, p.Org, p.Key, uid, p.Name, tokens.HashToken(r.core.Ring, p.Principal(), f.Token), p.Created.UnixMicro(), f.Scram,
		p.Role, strings.Join(p.Permissions, " "), p.Limited, int64(p.Maker.Kind), p.Maker.ID, store.MicrosOrZero(p.Expires), p.Disabled)
	if store.IsUnique(err) {
		return errs.E(errs.Conflict, "API key %q exists", p.Key)
	}
	if err != nil {
		return fmt.Errorf("insert application: %w", err)
	}
	return records.ReplaceGroupsOf(ctx, tx, p.Principal(), p.Groups)
}

// Applications lists the API keys of an organisation by key.
func (r *Service) Applications(ctx context.Context, a iam.Actor, org auth.OrgID, p iam.Page) ([]records.Application, string, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.ApplicationRead)
	if err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	key, err := p.Position("application", 1)
	if err != nil {
		return nil, "", err
	}
	q := iam.Statement{Args: []any{org, key[0], size + 1}}
	query := `SELECT ` + records.ApplicationColumns + ` FROM application WHERE org = $1 AND key > $2 AND ` + side.Applications(&q) + ` ORDER BY key LIMIT $3`
	all, err := iam.List[records.Application](ctx, r.core, query, q.Args...)
	if err != nil {
		return nil, "", err
	}
	all, next := iam.Cut(all, size, func(p records.Application) string { return iam.Cursor("application", p.Key) })
	return all, next, r.describeOwners(ctx, a, org, all)
}

// Application returns one API key.
func (r *Service) Application(ctx context.Context, a iam.Actor, org auth.OrgID, key string) (records.Application, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.ApplicationRead)
	if err != nil {
		return records.Application{}, err
	}
	p, err := store.Read(ctx, r.core, func(tx *store.Tx) (records.Application, error) {
		if _, err := records.ReadOrg(ctx, tx, org); err != nil {
			return records.Application{}, err
		}
		if err := side.CheckApplication(ctx, tx, key); err != nil {
			return records.Application{}, err
		}
		return records.ReadApplication(ctx, tx, org, key)
	})
	if err != nil {
		return records.Application{}, err
	}
	one := []records.Application{p}
	err = r.describeOwners(ctx, a, org, one)
	return one[0], err
}

// Change makes one change to one API key, which do is given as it was.
// Unless the change only takes from it, a must have all the rights that it has:
// whoever gets its token has them, too.
func Change(ctx context.Context, r *Service, a iam.Actor, org auth.OrgID, key, action string, takes bool,
	do func(*store.Tx, records.Application, rbac.Holder, *iam.Effect) error) error {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.ApplicationWrite, rbac.SomeAccounts)
	if err != nil {
		return err
	}
	return r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: action, Target: key}
		p, err := records.ReadApplication(ctx, tx, org, key)
		if err != nil {
			return e, err
		}
		rights, err := p.Own(ctx, tx)
		if err != nil {
			return e, err
		}
		// A key reaches no further than its maker, whatever it was given.
		own := p.Principal() == a.Principal || p.Maker.Kind == a.Principal.Kind && p.Maker.ID == a.Principal.ID
		if !takes {
			err = members.Within(h, rights)
		} else if !own {
			err = members.WithinGroups(h, rights)
		}
		if err != nil {
			return e, err
		}
		if err := records.SideOf(a, org, h, rbac.ApplicationWrite).CheckApplication(ctx, tx, key); err != nil {
			return e, err
		}
		// Others may have been made with it.
		if err := access.AffectHolders(ctx, tx, org, &e); err != nil {
			return e, err
		}
		return e, do(tx, p, h, &e)
	})
}

// SetApplicationRights gives an API key what to says: role, permissions, and resource groups. Its connections go on with these.
// Its owner stays, unless the actor takes it over; see takesOver and keepLimits.
func (r *Service) SetApplicationRights(ctx context.Context, a iam.Actor, to records.Application) error {
	if err := a.MayStandBehind(); err != nil {
		return err
	}
	if err := to.Complete(a); err != nil {
		return err
	}
	return Change(ctx, r, a, to.Org, to.Key, "application.rights", false,
		func(tx *store.Tx, p records.Application, h rbac.Holder, e *iam.Effect) error {
			to := to // the transaction may run again
			to.Name = p.Name
			if to.KeepsLimit {
				to.Limited, to.Groups = p.Limited, p.Groups
			}
			if to.KeepsPermissions {
				to.Permissions = p.Permissions
			}
			isTaken, err := r.takesOver(ctx, tx, p, to)
			if err != nil {
				return err
			}
			if !isTaken {
				to.Maker = p.Maker
			}
			if err := r.keepLimits(ctx, tx, p, &to); err != nil {
				return err
			}
			e.Detail = to.Detail()
			e.Detail["before"] = p.Detail()
			watch, err := r.access.WatchRights(ctx, tx, p.Org, p.Principal())
			if err != nil {
				return err
			}
			if err := r.updateRights(ctx, tx, h, to); err != nil {
				return err
			}
			return watch.Warn(ctx, tx, a, h)
		})
}

// updateRights stores the rights and the owner of an API key, if h may give them.
func (r *Service) updateRights(ctx context.Context, tx *store.Tx, h rbac.Holder, to records.Application) error {
	if err := r.mayMake(ctx, tx, h, to); err != nil {
		return err
	}
	const q = `UPDATE application SET role = $3, permissions = $4, limited = $5, maker_kind = $6, maker = $7 WHERE org = $1 AND key = $2`
	_, err := tx.ExecContext(ctx, q, to.Org, to.Key, to.Role, strings.Join(to.Permissions, " "), to.Limited,
		int64(to.Maker.Kind), to.Maker.ID)
	if err != nil {
		return fmt.Errorf("update rights: %w", err)
	}
	return records.ReplaceGroupsOf(ctx, tx, to.Principal(), to.Groups)
}

// SetApplicationDisabled locks an API key out, and those that were made with it,
// or lets it in again.
func (r *Service) SetApplicationDisabled(ctx context.Context, a iam.Actor, org auth.OrgID, key string, disabled bool) error {
	return Change(ctx, r, a, org, key, iam.EnableAction("application", disabled), disabled,
		func(tx *store.Tx, _ records.Application, _ rbac.Holder, _ *iam.Effect) error {
			_, err := tx.ExecContext(ctx, `UPDATE application SET disabled = $3 WHERE org = $1 AND key = $2`, org, key, disabled)
			return errs.While("update application", err)
		})
}

// DeleteApplication deletes an API key with which no other was made.
func (r *Service) DeleteApplication(ctx context.Context, a iam.Actor, org auth.OrgID, key string) error {
	return Change(ctx, r, a, org, key, "application.delete", true,
		func(tx *store.Tx, p records.Application, _ rbac.Holder, e *iam.Effect) error {
			if err := notOfBridge(ctx, tx, p); err != nil {
				return err
			}
			if err := records.BehindNone(ctx, tx, p.Principal()); err != nil {
				return err
			}
			if err := records.DropGroupsOf(ctx, tx, p.Principal()); err != nil {
				return err
			}
			if err := records.WithdrawInvitationsOfKey(ctx, tx, key, e); err != nil {
				return err
			}
			if err := records.DropUses(ctx, tx, p.Principal()); err != nil {
				return err
			}
			removal := resource.Removal{Org: org, Kind: resource.ToKey, Names: []string{key}, Label: "API key " + key}
			if err := r.access.WarnOfDependents(ctx, tx, a, removal); err != nil {
				return err
			}
			e.AddDetail("name", p.Name) // by which the audit log goes on calling it
			_, err := tx.ExecContext(ctx, `DELETE FROM application WHERE org = $1 AND key = $2`, org, key)
			return errs.While("delete application", err)
		})
}

// CountApplications returns how many API keys Applications lists.
func (r *Service) CountApplications(ctx context.Context, a iam.Actor, org auth.OrgID) (int64, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.ApplicationRead)
	if err != nil {
		return 0, err
	}
	q := iam.Statement{Args: []any{org}}
	query := `SELECT COUNT(*) FROM application WHERE org = $1 AND ` + side.Applications(&q)
	return store.Value[int64](ctx, r.core, query, q.Args...)
}
