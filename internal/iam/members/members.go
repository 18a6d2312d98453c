package members

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Insert stores a new member.
func Insert(ctx context.Context, tx *store.Tx, m records.Member) error {
	const q = `INSERT INTO member (org, person, role, limited, disabled, expires_at, created_at, invited_hash) VALUES ($1, $2, $3, $4, $5, $6, $7, $8)`
	invited := records.InvitedHash(tx, m.InvitedEmail)
	_, err := tx.ExecContext(ctx, q, m.Org, m.Person, m.Role, m.Limited, m.Disabled, store.MicrosOrZero(m.Expires), m.Created.UnixMicro(), invited)
	if store.IsUnique(err) {
		return errs.E(errs.Conflict, "this person is a member already")
	}
	if err != nil {
		return fmt.Errorf("insert member: %w", err)
	}
	for _, t := range m.Teams {
		if err := addToTeam(ctx, tx, m.Org, t, m.Person); err != nil {
			return err
		}
	}
	return records.ReplaceGroupsOf(ctx, tx, m.Principal(), m.Groups)
}

// Members lists the members of an organisation.
func (r *Service) Members(ctx context.Context, a iam.Actor, org auth.OrgID, p iam.Page) ([]records.Member, string, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.MemberRead)
	if err != nil {
		return nil, "", err
	}
	size, err := p.Size()
	if err != nil {
		return nil, "", err
	}
	key, err := p.Position("member", 1)
	if err != nil {
		return nil, "", err
	}
	q := iam.Statement{Args: []any{org, key[0], size + 1}}
	query := `SELECT ` + records.MemberColumns + ` FROM member m JOIN person p ON p.id = m.person
		WHERE m.org = $1 AND m.person > $2 AND ` + side.Members(&q) + ` ORDER BY m.person LIMIT $3`
	all, err := iam.List[records.Member](ctx, r.core, query, q.Args...)
	if err != nil {
		return nil, "", err
	}
	all, next := iam.Cut(all, size, func(m records.Member) string { return iam.Cursor("member", m.Person) })
	return all, next, nil
}

// Member returns one member. Everybody may see themselves.
func (r *Service) Member(ctx context.Context, a iam.Actor, org auth.OrgID, person string) (records.Member, error) {
	ctx, side, err := r.mayMember(ctx, a, org, person, rbac.MemberRead)
	if err != nil {
		return records.Member{}, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (records.Member, error) {
		if err := side.CheckMember(ctx, tx, person); err != nil {
			return records.Member{}, err
		}
		return records.ReadMember(ctx, tx, org, person)
	})
}

// mayMember is may, which a member does not need for what concerns nobody else.
func (r *Service) mayMember(ctx context.Context, a iam.Actor, org auth.OrgID, person string, p rbac.Permission) (context.Context, records.Side, error) {
	if a.Self() && a.Principal.ID == person {
		h, err := r.access.Holder(ctx, a, org)
		if err == nil && !h.Member {
			err = iam.NoOrg(org)
		}
		return iam.ForOrg(ctx, org), records.SideOf(a, org, h, p), err
	}
	return r.access.PermitAccounts(ctx, a, org, p)
}

// Memberships lists the organisations of which a is a member, with the role.
func (r *Service) Memberships(ctx context.Context, a iam.Actor) ([]records.Member, error) {
	if !a.Self() {
		return nil, nil
	}
	const q = `SELECT ` + records.MemberColumns + ` FROM member m JOIN person p ON p.id = m.person WHERE m.person = $1 ORDER BY m.org LIMIT $2`
	return iam.List[records.Member](store.ForAll(ctx), r.core, q, a.Principal.ID, iam.MaxLimit)
}

// A MemberChange is what to change of a member; nil stays as it is.
type MemberChange struct {
	Role     *string
	Limited  *bool
	Groups   *[]string
	Disabled *bool
	Expires  *time.Time // zero: never
}

// apply makes the change to m.
func (c MemberChange) apply(m *records.Member) {
	if c.Role != nil {
		m.Role = *c.Role
	}
	if c.Limited != nil {
		m.Limited = *c.Limited
	}
	if c.Groups != nil {
		m.Groups = iam.Tidy(*c.Groups)
	}
	if !m.Limited && c.Groups == nil {
		m.Groups = nil
	}
	if c.Disabled != nil {
		m.Disabled = *c.Disabled
	}
	if c.Expires != nil {
		m.Expires = *c.Expires
	}
}

// SetMember changes what a member may do. It goes on with that, and so do the API
// keys behind which it stands. Nobody gives or takes rights that they do not have.
func (r *Service) SetMember(ctx context.Context, a iam.Actor, org auth.OrgID, person string, c MemberChange) (records.Member, error) {
	ctx, h, err := r.access.Permit(ctx, a, org, rbac.MemberWrite, rbac.SomeAccounts)
	if err != nil {
		return records.Member{}, err
	}
	var changed records.Member
	err = r.core.Change(ctx, a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "member.update", Target: person}
		old, err := records.ReadMember(ctx, tx, org, person)
		if err != nil {
			return e, err
		}
		if err := MayManage(ctx, tx, a, h, old); err != nil {
			return e, err
		}
		changed = old
		c.apply(&changed)
		rights, err := Given(ctx, tx, org, changed.Role, changed.Limited, changed.Groups)
		if err != nil {
			return e, err
		}
		if err := Within(h, rights); err != nil {
			return e, err
		}
		e.Detail = changed.Detail()
		e.Detail["before"] = old.Detail()
		const q = `UPDATE member SET role = $3, limited = $4, disabled = $5, expires_at = $6 WHERE org = $1 AND person = $2`
		if _, err := tx.ExecContext(ctx, q, org, person, changed.Role, changed.Limited, changed.Disabled, store.MicrosOrZero(changed.Expires)); err != nil {
			return e, fmt.Errorf("update member: %w", err)
		}
		if err := records.ReplaceGroupsOf(ctx, tx, changed.Principal(), changed.Groups); err != nil {
			return e, err
		}
		if err := ownerLeft(ctx, tx, org); err != nil {
			return e, err
		}
		if err := r.warnOfStopping(ctx, tx, a, h, old, changed); err != nil {
			return e, err
		}
		return e, access.AffectHolders(ctx, tx, org, &e)
	})
	if err != nil {
		return records.Member{}, err
	}
	return changed, nil
}

// MayTake checks that whoever has h may take rights from m: all that m has, from
// teams, too.
func MayTake(ctx context.Context, tx *store.Tx, h rbac.Holder, m records.Member) error {
	parts, err := records.MemberParts(ctx, tx, m)
	if err != nil {
		return err
	}
	for _, x := range parts {
		if err := Within(h, x.Rights); err != nil {
			return err
		}
	}
	return nil
}

// MayManage is MayTake for changing or removing a member, who must also be on a's side.
func MayManage(ctx context.Context, tx *store.Tx, a iam.Actor, h rbac.Holder, m records.Member) error {
	if err := MayTake(ctx, tx, h, m); err != nil {
		return err
	}
	return records.SideOf(a, m.Org, h, rbac.MemberWrite).CheckMember(ctx, tx, m.Person)
}

// ownerLeft checks that somebody is left who can do everything in org, for good.
func ownerLeft(ctx context.Context, tx *store.Tx, org auth.OrgID) error {
	const q = `SELECT COUNT(*) FROM member m JOIN person p ON p.id = m.person
		WHERE m.org = $1 AND m.role IN ('owner', 'PD_ADMIN_USER') AND NOT m.limited AND NOT m.disabled AND m.expires_at = 0 AND NOT p.disabled`
	var n int
	if err := tx.QueryRowContext(ctx, q, org).Scan(&n); err != nil {
		return fmt.Errorf("count owners: %w", err)
	}
	if n == 0 {
		return errs.E(errs.Conflict, "organisation %q would have no owner; make another member an owner first", string(org))
	}
	return nil
}

// CountMembers returns how many people Members lists.
func (r *Service) CountMembers(ctx context.Context, a iam.Actor, org auth.OrgID) (int64, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.MemberRead)
	if err != nil {
		return 0, err
	}
	q := iam.Statement{Args: []any{org}}
	query := `SELECT COUNT(*) FROM member m WHERE org = $1 AND ` + side.Members(&q)
	return store.Value[int64](ctx, r.core, query, q.Args...)
}
