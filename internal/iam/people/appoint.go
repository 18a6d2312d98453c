package people

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/mailqueue"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// AppointOwner lets an administrator of the server give an owner to an organisation that has none. who is the id or the
// address of a member, or of any other account. The members get an e-mail, and announce runs in the same transaction.
func (r *Service) AppointOwner(
	ctx context.Context, a iam.Actor, org auth.OrgID, who string, announce func(*store.Tx, records.Member) error,
) (records.Member, error) {
	if err := a.MayAdminister(); err != nil {
		return records.Member{}, err
	}
	if err := iam.CheckText("person", who, 254); err != nil {
		return records.Member{}, err
	}
	var m records.Member
	err := r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		o, err := r.ownerlessOrg(ctx, tx, org)
		if err != nil {
			return iam.Effect{}, err
		}
		person, err := appointee(ctx, tx, a, org, strings.TrimSpace(who))
		if err != nil {
			return iam.Effect{}, err
		}
		e := iam.Effect{Org: org, Action: "member.appoint", Target: person}
		if err := r.access.Unlocked(ctx, access.LockedPrincipal(auth.Principal{Org: org, Kind: auth.Person, ID: person})); err != nil {
			return e, err
		}
		if m, err = r.makeOwner(ctx, tx, org, person, &e); err != nil {
			return e, err
		}
		if err := r.mailNewOwnerNotice(ctx, tx, o, m); err != nil {
			return e, err
		}
		if err := announce(tx, m); err != nil {
			return e, err
		}
		err = access.AffectHolders(ctx, tx, org, &e)
		return e, err
	})
	if err != nil {
		return records.Member{}, err
	}
	return m, nil
}

// ownerlessOrg reads an organisation, and refuses it if it has an owner who can appoint others.
func (r *Service) ownerlessOrg(ctx context.Context, tx *store.Tx, org auth.OrgID) (records.Org, error) {
	o, err := records.ReadOrg(ctx, tx, org)
	if err != nil {
		return o, err
	}
	ownership, err := members.OwnershipOf(ctx, r.access, tx, org)
	if err != nil || ownership <= members.LockedOwner {
		return o, err
	}
	return o, errs.E(errs.Conflict, "organisation %q has an owner, who alone can appoint others; "+
		"if they have left, lock them out first: keepmq lock create --installation principal person:ID", string(org))
}

// appointee returns the id of the named person, if they can be a permanent owner.
func appointee(ctx context.Context, tx *store.Tx, a iam.Actor, org auth.OrgID, who string) (string, error) {
	if strings.Contains(who, "@") {
		id, err := records.SideOf(a, org, rbac.Holder{System: true}, rbac.MemberRead).FindMember(ctx, tx, who)
		if err == nil {
			who = id
		} else if errs.CodeOf(err) != errs.NotFound {
			return "", err
		}
	}
	p, err := findPerson(ctx, tx, who)
	if err != nil {
		return "", err
	}
	isProvided, err := store.Value[bool](ctx, tx, `SELECT EXISTS (SELECT 1 FROM sign_in_subject WHERE person = $1 AND NOT joined)`, p.ID)
	switch {
	case err != nil:
		return "", fmt.Errorf("look for a sign-in provider: %w", err)
	case p.Disabled:
		return "", errs.E(errs.Conflict, "this account is disabled; enable it first")
	case isProvided:
		return "", errs.E(errs.Conflict, "a sign-in provider controls this account, and could end it; appoint another, such as yours, who then invites an owner")
	case who != p.ID && !p.Confirmed && p.ID != a.Principal.ID: // anybody may have typed that address
		return "", errs.E(errs.Conflict, "an account has the address %s, but has not confirmed it; give its id instead", who)
	}
	return p.ID, nil
}

// makeOwner makes a person an owner without any restriction, and returns their membership.
func (r *Service) makeOwner(ctx context.Context, tx *store.Tx, org auth.OrgID, person string, e *iam.Effect) (records.Member, error) {
	owner := records.Member{Org: org, Person: person, Role: rbac.Owner, Created: r.core.Now()}
	e.Detail = owner.Detail()
	old, err := records.ReadMember(ctx, tx, org, person)
	switch {
	case err == nil:
		e.Detail["before"] = old.Detail()
		err = records.UpdateMember(ctx, tx, owner)
	case errs.CodeOf(err) == errs.NotFound:
		err = members.Insert(ctx, tx, owner)
	}
	if err != nil {
		return owner, err
	}
	if err := records.ReplaceGroupsOf(ctx, tx, owner.Principal(), nil); err != nil {
		return owner, err
	}
	return records.ReadMember(ctx, tx, org, person)
}

// mailNewOwnerNotice mails the members of o that the server's administrator has appointed an owner.
func (r *Service) mailNewOwnerNotice(ctx context.Context, tx *store.Tx, o records.Org, owner records.Member) error {
	if !r.core.Post.Ready() {
		return nil
	}
	const q = `SELECT person FROM member WHERE org = $1 AND NOT disabled AND (expires_at = 0 OR expires_at > $2 OR provider <> '' AND ends_at = 0)`
	people, err := store.Column[string](ctx, tx, q, o.ID, r.core.Now().UnixMicro())
	if err != nil {
		return fmt.Errorf("list members: %w", err)
	}
	content := mailqueue.Content{
		Subject: "Your organisation has a new owner",
		Text:    []string{"Your organisation had no owner, so the server's administrator has appointed one."},
		Facts: []mailqueue.Fact{
			{Name: "Organisation", Value: mailqueue.Said(o.Name) + " (" + string(o.ID) + ")"},
			{Name: "Owner", Value: mailqueue.Said(owner.Name)},
		},
		After: []string{"If you do not expect this, ask the server's administrator. The audit log says who did it."},
	}
	for _, person := range people {
		email, found, err := records.MemberEmail(ctx, tx, o.ID, person)
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		letter := mailqueue.Letter{Person: person, Kind: LetterNotice, To: email, Until: r.core.Now().Add(7 * 24 * time.Hour), Content: content}
		if _, err := r.core.Post.Queue(ctx, tx, letter); err != nil {
			return err
		}
	}
	return nil
}

// warnOfOwnerless names the organisations that have no owner now that a person, who owns them, is disabled.
// Disabling is not refused: an account that has been broken into must be shut out at once.
func (r *Service) warnOfOwnerless(ctx context.Context, tx *store.Tx, person string) error {
	const q = `SELECT org FROM member WHERE person = $1 AND role IN ('owner', 'PD_ADMIN_USER') ORDER BY org`
	orgs, err := store.Column[auth.OrgID](ctx, tx, q, person)
	if err != nil {
		return fmt.Errorf("list organisations: %w", err)
	}
	for _, org := range orgs {
		ownership, err := members.OwnershipOf(ctx, r.access, tx, org)
		if err != nil {
			return err
		}
		if ownership <= members.LockedOwner {
			iam.Warn(ctx, tx, "organisation %s has no owner now; appoint one with: keepmq org set-owner PERSON --org %[1]s", string(org))
		}
	}
	return nil
}
