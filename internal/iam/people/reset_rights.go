package people

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// errReachesBeyond gives no details, because they concern other tenants.
var errReachesBeyond = errs.E(errs.Denied,
	"this account reaches beyond your organisation; the server's administrator can reset it with keepmq person reset")

// checkResetLink returns the person of l if its issuer may reset them now. tx must see all organisations.
func (r *Service) checkResetLink(ctx context.Context, tx *store.Tx, l ResetLink) (records.Person, error) {
	if err := r.checkIssuer(ctx, tx, l); err != nil {
		return records.Person{}, err
	}
	p, err := records.ReadPerson(ctx, tx, l.Person)
	if err != nil {
		return p, err
	}
	if l.org != "" {
		beyond, err := r.reachesBeyond(ctx, tx, p, l.org)
		if err != nil {
			return p, err
		}
		if beyond {
			return p, errReachesBeyond
		}
	}
	if p.Disabled {
		return p, errs.E(errs.Conflict, "this account is disabled; the server's administrator must enable it first")
	}
	org, err := providerOrg(ctx, tx, p.ID)
	if err != nil {
		return p, err
	}
	if org != "" && l.Password {
		return p, errs.E(errs.Conflict, "this person signs in through single sign-on, so their password must be reset at the provider; "+
			"here you can reset only a second factor that they added in KeepMQ")
	}
	return p, nil
}

// checkIssuer checks that the issuer of l administers the server, or manages the person and has all of their rights.
func (r *Service) checkIssuer(ctx context.Context, tx *store.Tx, l ResetLink) error {
	issuer := iam.Actor{Principal: auth.Principal{Kind: auth.Person, ID: l.issuer}}
	if err := r.access.Unlocked(ctx, access.LockedPrincipal(auth.Principal{Org: l.org, Kind: auth.Person, ID: l.issuer})); err != nil {
		return err
	}
	if l.org == "" {
		p, err := records.ReadPerson(ctx, tx, l.issuer)
		if err != nil {
			return err
		}
		issuer.Admin = p.Admin && !p.Disabled
		return issuer.MayAdminister()
	}
	held, err := r.access.Membership(ctx, tx, l.org, l.issuer)
	if err != nil {
		return err
	}
	h := rbac.Holder{Member: held.Holds, Rights: access.RightsIn(held.Parts)}
	if rbac.Decide(h, rbac.MemberWrite) != rbac.Allowed {
		return errs.E(errs.Denied, "this requires the permission %q in organisation %q", rbac.MemberWrite, string(l.org))
	}
	if err := records.SideOf(issuer, l.org, h, rbac.MemberWrite).CheckMember(ctx, tx, l.Person); err != nil {
		return err
	}
	m, err := records.ReadMember(ctx, tx, l.org, l.Person)
	if err != nil {
		return err
	}
	err = members.MayTake(ctx, tx, h, m)
	if err != nil && errs.CodeOf(err) == errs.Denied {
		return errs.E(errs.Denied, "this member has rights that you lack; ask an owner, or the server's administrator")
	}
	return err
}

// reachesBeyond reports whether p's account gives access to anything outside org: the server's administration, or an
// organisation that p belongs to, has belonged to, owns a key in, has support access to or is invited to. A former
// organisation counts because things that p created there may still run, and p's export shows what they did there.
func (r *Service) reachesBeyond(ctx context.Context, tx *store.Tx, p records.Person, org auth.OrgID) (bool, error) {
	if p.Admin {
		return true, nil
	}
	orgs, err := orgsEver(ctx, tx, p.ID)
	if err != nil {
		return false, fmt.Errorf("list organisations: %w", err)
	}
	const q = `SELECT org FROM support_access WHERE person = $1 UNION SELECT org FROM sign_in_subject WHERE person = $1
		UNION SELECT org FROM application WHERE maker_kind = $2 AND maker = $1`
	more, err := store.Column[auth.OrgID](ctx, tx, q, p.ID, int64(auth.Person))
	if err != nil {
		return false, fmt.Errorf("list organisations: %w", err)
	}
	if slices.ContainsFunc(append(orgs, more...), func(other auth.OrgID) bool { return other != org }) {
		return true, nil
	}
	return r.invitedElsewhere(ctx, tx, p, org)
}

// invitedElsewhere reports whether an organisation other than org has an open invitation to p's present or pending address.
func (r *Service) invitedElsewhere(ctx context.Context, tx *store.Tx, p records.Person, org auth.OrgID) (bool, error) {
	pending, err := readPendingHash(ctx, tx, p.ID)
	if err != nil {
		return false, err
	}
	const q = `SELECT ` + invitationColumns + ` FROM invitation WHERE org <> $1 AND expires_at > $2`
	open, err := sealed.List(ctx, tx, (*Invitation).ScanRow, q, org, r.core.Now().UnixMicro())
	if err != nil {
		return false, fmt.Errorf("list invitations: %w", err)
	}
	return slices.ContainsFunc(open, func(i Invitation) bool {
		return strings.EqualFold(i.Email, p.Email) || pendingHash(tx, i.Email) == pending
	}), nil
}

// LastOrgReset returns when a link from an organisation's administrator last set a member's password, or the zero time.
// It is for those who decide about the member's rights.
func (r *Service) LastOrgReset(ctx context.Context, a iam.Actor, org auth.OrgID, person string) (time.Time, error) {
	ctx, side, err := r.access.PermitAccounts(ctx, a, org, rbac.MemberWrite)
	if err != nil {
		return time.Time{}, err
	}
	return store.Read(ctx, r.core, func(tx *store.Tx) (time.Time, error) {
		if err := side.CheckMember(ctx, tx, person); err != nil {
			return time.Time{}, err
		}
		if _, err := records.ReadMemberRights(ctx, tx, org, person); err != nil {
			return time.Time{}, err
		}
		return records.ReadOrgReset(ctx, tx, person)
	})
}

// checkNoOrgReset keeps an account that an organisation's administrator may control from becoming the server's administrator.
func checkNoOrgReset(ctx context.Context, tx *store.Tx, person string) error {
	at, err := records.ReadOrgReset(ctx, tx, person)
	if err != nil || at.IsZero() {
		return err
	}
	return errs.E(errs.Conflict, "an organisation's administrator reset this account on %s, and may control it; "+
		"first have your colleague use a link from: keepmq person reset %s --password --second-factor", at.UTC().Format(time.DateOnly), person)
}

// secureAfterOrgReset runs when the actor joins an organisation. If an organisation's administrator has reset the account,
// that administrator's sessions must not reach the new organisation. So only the session that had the invitation stays.
func (r *Service) secureAfterOrgReset(ctx context.Context, tx *store.Tx, a iam.Actor, e *iam.Effect) error {
	at, err := records.ReadOrgReset(ctx, tx, a.Principal.ID)
	if err != nil || at.IsZero() {
		return err
	}
	iam.Warn(ctx, tx, "your other sessions have ended, because an administrator's link reset your password on %s; "+
		"if anybody else may know it, change it now, and check your passkeys", at.UTC().Format(time.DateOnly))
	return EndOthers(ctx, r, tx, a, e)
}
