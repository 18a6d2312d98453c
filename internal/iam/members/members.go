package members

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// Insert stores a new member.
func Insert(ctx context.Context, tx *store.Tx, m records.Member) error {
	const q = `INSERT INTO member (org, person, role, limited, disabled, expires_at, created_at, invited_hash, address, provider)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`
	err := sealed.Exec(ctx, tx, q, m.Org, m.Person, m.Role, m.Limited, m.Disabled, store.MicrosOrZero(m.Expires), m.Created.UnixMicro(),
		records.InvitedHash(tx, m.InvitedEmail), sealed.MemberAddress.Arg(m.InvitedEmail, m.Org, m.Person), m.Provider)
	if store.IsUnique(err) {
		return errs.E(errs.Conflict, "this person is a member already")
	}
	if err != nil {
		return fmt.Errorf("insert member: %w", err)
	}
	if err := forgetRemoval(ctx, tx, m.Org, m.Person); err != nil {
		return err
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
	return all, next, r.noteLocks(ctx, all)
}

// noteLocks says of each member whether a lock shuts them out.
func (r *Service) noteLocks(ctx context.Context, all []records.Member) (err error) {
	for i, m := range all {
		if all[i].Locked, err = r.access.IsLocked(ctx, m.Principal()); err != nil {
			return iam.Outage.Wrap(err)
		}
	}
	return nil
}

// describe sets the fields that only the view of a single member has.
func describe(ctx context.Context, tx *store.Tx, m *records.Member) (err error) {
	m.Excess, err = access.DescribeExcess(ctx, tx, *m)
	if err != nil {
		return err
	}
	const q = `SELECT v.name FROM sign_in_subject s JOIN sign_in_provider v ON v.uid = s.provider
		WHERE s.org = $1 AND s.person = $2 AND s.provider <> $3 ORDER BY v.name`
	m.Joined, err = store.Column[string](ctx, tx, q, m.Org, m.Person, m.Provider)
	return errs.While("list joined providers", err)
}

// Member returns one member. Everybody may see themselves.
func (r *Service) Member(ctx context.Context, a iam.Actor, org auth.OrgID, person string) (records.Member, error) {
	ctx, side, err := r.mayMember(ctx, a, org, person, rbac.MemberRead)
	if err != nil {
		return records.Member{}, err
	}
	m, err := store.Read(ctx, r.core, func(tx *store.Tx) (records.Member, error) {
		if err := side.CheckMember(ctx, tx, person); err != nil {
			return records.Member{}, err
		}
		m, err := records.ReadMember(ctx, tx, org, person)
		if err != nil {
			return m, err
		}
		err = describe(ctx, tx, &m)
		return m, err
	})
	if err != nil {
		return m, err
	}
	m.Locked, err = r.access.IsLocked(ctx, m.Principal())
	return m, iam.Outage.Wrap(err)
}

// Find returns the id of the member whom who names: it is an id already, or an e-mail address.
func (r *Service) Find(ctx context.Context, a iam.Actor, org auth.OrgID, who string) (string, error) {
	if !strings.Contains(who, "@") {
		return who, nil
	}
	if err := iam.CheckText("person", who, 254); err != nil {
		return "", err
	}
	allowed, err := r.access.Allowed(ctx, a, org)
	if err != nil {
		return "", err
	}
	needed := rbac.MemberRead
	if allowed.Has(rbac.MemberWrite) && !allowed.Has(rbac.MemberRead) {
		needed = rbac.MemberWrite
	}
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, needed)
	if err != nil {
		return "", err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (string, error) { return side.FindMember(ctx, tx, who) })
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

// restores reports whether c is meant to let a member in again: it enables them, or extends a membership that has ended.
func (c MemberChange) restores(old, changed records.Member, now time.Time) bool {
	hasEnded := func(m records.Member) bool { return !m.Expires.IsZero() && !now.Before(m.Expires) }
	if c.Disabled != nil {
		return !*c.Disabled
	}
	return hasEnded(old) && !hasEnded(changed)
}

// WarnOfInactive warns if m gives no access now, with the cause and its remedy. It reports whether it has warned.
// It is for the requests with which an administrator tries to let a member in again.
func WarnOfInactive(ctx context.Context, guard *access.Guard, tx *store.Tx, m records.Member, now time.Time) (bool, error) {
	isLocked, err := guard.IsLocked(ctx, m.Principal())
	if err != nil {
		return false, iam.Outage.Wrap(err)
	}
	m.Locked = isLocked
	var reason string
	switch m.State(now) {
	case records.MemberDisabled:
		reason = "they are suspended; end that on the member's page, or with: keepmq member enable " + m.Person
	case records.MemberAccountDisabled:
		reason = "their account is disabled; the server's administrator can enable it"
	case records.MemberLocked:
		reason = "they are locked; find the lock with: keepmq lock list"
	case records.MemberLapsed:
		reason = "their membership has lapsed; they must sign in through single sign-on again"
	case records.MemberExpired:
		reason = fmt.Sprintf("their membership ended on %s; extend it on the member's page, or with --expires or --forever of: keepmq member set %s",
			m.End().UTC().Format(time.DateOnly), m.Person)
	default:
		return false, nil
	}
	iam.Warn(ctx, tx, "this member still has no access to organisation %q: %s", string(m.Org), reason)
	return true, nil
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
		if old.Provided {
			if err := decideTerms(ctx, tx, old, &changed); err != nil {
				return e, err
			}
		}
		e.Detail = changed.Detail()
		e.Detail["before"] = old.Detail()
		watch, err := r.access.WatchRights(ctx, tx, org, old.Principal())
		if err != nil {
			return e, err
		}
		if err := KeepOwner(ctx, r.access, tx, org, func() error { return records.UpdateMember(ctx, tx, changed) }); err != nil {
			return e, err
		}
		if err := records.ReplaceGroupsOf(ctx, tx, changed.Principal(), changed.Groups); err != nil {
			return e, err
		}
		if err := describe(ctx, tx, &changed); err != nil {
			return e, err
		}
		if IsRestricted(changed) {
			if err := warnOfNamesakes(ctx, tx, records.SideOf(a, org, h, rbac.MemberWrite), changed); err != nil {
				return e, err
			}
		}
		if err := warnOfGain(ctx, tx, old, rights); err != nil {
			return e, err
		}
		if err := r.warnOfStopping(ctx, tx, a, h, old, changed); err != nil {
			return e, err
		}
		if err := watch.Warn(ctx, tx, a, h); err != nil {
			return e, err
		}
		if c.restores(old, changed, r.core.Now()) {
			if _, err := WarnOfInactive(ctx, r.access, tx, changed, r.core.Now()); err != nil {
				return e, err
			}
		}
		return e, access.AffectHolders(ctx, tx, org, &e)
	})
	if err != nil {
		return records.Member{}, err
	}
	changed.Locked, _ = r.access.IsLocked(ctx, changed.Principal()) // the change is made, so say what can be said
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
