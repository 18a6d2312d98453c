package people

import (
	"context"
	"fmt"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A ResetScope says what a reset link resets.
type ResetScope struct {
	Password     bool
	SecondFactor bool // all authenticators, passkeys and recovery codes are removed
}

// String returns the scope as the object of a sentence.
func (s ResetScope) String() string {
	switch {
	case s.Password && s.SecondFactor:
		return "password and second factor"
	case s.SecondFactor:
		return "second factor"
	}
	return "password"
}

// A ResetLink lets whoever has its code reset a person's password or second factor, once.
//
// Its issuer sees the code, and can therefore take the account over. So an organisation's administrator gets a
// link only for an account that would give them no new rights. That is checked again when the link is used.
type ResetLink struct {
	ResetScope
	ID      string
	Person  string
	Expires time.Time
	Code    secret.String // only set when the link is issued

	issuer string
	org    auth.OrgID // in which the issuer manages the person; empty: the issuer administers the server
}

const resetLinkColumns = `id, person, issuer, within, password, second_factor, expires_at`

// ScanRow reads the value from a database row.
func (l *ResetLink) ScanRow(row store.Scanner) error {
	return row.Scan(&l.ID, &l.Person, &l.issuer, &l.org, &l.Password, &l.SecondFactor, store.UnixTime(&l.Expires))
}

func (l ResetLink) detail() map[string]any {
	return map[string]any{"reset-link": l.ID, "person": l.Person, "issuer": l.issuer, "password": l.Password, "second_factor": l.SecondFactor}
}

func (r *Service) resetLinkHash(code secret.String) []byte {
	return tokens.FindHash(r.core.Ring, "reset link", code)
}

// IssueMemberReset returns a reset link for a member of org, who is named by id. It ends their older link.
func (r *Service) IssueMemberReset(ctx context.Context, a iam.Actor, org auth.OrgID, person string, scope ResetScope) (ResetLink, error) {
	// The context that Permit returns would hide the person's other organisations.
	if _, _, err := r.access.Permit(ctx, a, org, rbac.MemberWrite, rbac.SomeAccounts); err != nil {
		return ResetLink{}, err
	}
	return r.issueReset(ctx, a, ResetLink{ResetScope: scope, Person: person, org: org})
}

// IssueReset is IssueMemberReset for the server's administrator, and for any account. who is an id or an e-mail address.
func (r *Service) IssueReset(ctx context.Context, a iam.Actor, who string, scope ResetScope) (ResetLink, error) {
	if err := a.MayAdminister(); err != nil {
		return ResetLink{}, err
	}
	if err := iam.CheckText("person", who, 254); err != nil {
		return ResetLink{}, err
	}
	p, err := store.Read(store.ForAll(ctx), r.core, func(tx *store.Tx) (records.Person, error) {
		return findPerson(ctx, tx, who)
	})
	if err != nil {
		return ResetLink{}, err
	}
	return r.issueReset(ctx, a, ResetLink{ResetScope: scope, Person: p.ID})
}

func (r *Service) issueReset(ctx context.Context, a iam.Actor, l ResetLink) (ResetLink, error) {
	if !a.Self() {
		return ResetLink{}, errs.E(errs.Denied, "only a person may issue a reset link; sign in with keepmq login")
	}
	if !l.Password && !l.SecondFactor {
		return ResetLink{}, errs.E(errs.Invalid, "choose what to reset: password, second_factor or both")
	}
	if l.Person == a.Principal.ID { // a stolen session would get around the password
		return ResetLink{}, errs.E(errs.Denied, "you cannot issue a reset link for yourself; use keepmq me password, or ask another administrator")
	}
	id := tokens.NewUID()
	l.ID, l.issuer = id, a.Principal.ID
	l.Code = tokens.NewToken()
	l.Expires = r.core.Now().Add(ResetLife)
	err := r.core.ChangeMany(store.ForAll(ctx), a, func(tx *store.Tx) ([]iam.Effect, error) {
		if err := checkVerified(ctx, tx, a); err != nil {
			return nil, err
		}
		p, err := r.checkResetLink(ctx, tx, l)
		if err != nil {
			return nil, err
		}
		if err := checkResetHelps(ctx, tx, p, l.ResetScope); err != nil {
			return nil, err
		}
		if err := r.insertResetLink(ctx, tx, l); err != nil {
			return nil, err
		}
		if err := r.warnOfInactiveMemberships(ctx, tx, l.Person); err != nil {
			return nil, err
		}
		notice := Notice{
			Subject: "A reset link was issued for your account",
			Text:    "An administrator has a link that resets your " + l.String() + ". If you did not ask for it, report it: that ends the link.",
		}
		if err := Tell(ctx, r, tx, p, iam.Actor{Principal: a.Principal}, notice); err != nil {
			return nil, err
		}
		created := iam.Effect{Org: l.org, Action: "reset-link.create", Target: l.ID, Detail: l.detail()}
		if l.org != "" {
			return []iam.Effect{created}, nil
		}
		inOrgs, err := effectsInOrgs(ctx, tx, "reset-link.by_administrator", l)
		return append(inOrgs, created), err
	})
	if err != nil {
		return ResetLink{}, err
	}
	return l, nil
}

// warnOfInactiveMemberships tells the issuer of a reset link where it will not let the person in. This reveals no other
// tenant: an organisation's administrator gets a link only for a person who belongs to no other organisation.
func (r *Service) warnOfInactiveMemberships(ctx context.Context, tx *store.Tx, person string) error {
	orgs, err := store.Column[auth.OrgID](ctx, tx, `SELECT org FROM member WHERE person = $1 ORDER BY org`, person)
	if err != nil {
		return fmt.Errorf("list organisations: %w", err)
	}
	for _, org := range orgs {
		m, err := records.ReadMember(ctx, tx, org, person)
		if err != nil {
			return err
		}
		if _, err := members.WarnOfInactive(ctx, r.access, tx, m, r.core.Now()); err != nil {
			return err
		}
	}
	return nil
}

// insertResetLink stores l in place of the person's older link. Expired links go at the same time.
func (r *Service) insertResetLink(ctx context.Context, tx *store.Tx, l ResetLink) error {
	now := r.core.Now().UnixMicro()
	if err := store.Exec(ctx, tx, `DELETE FROM reset_link WHERE person = $1 OR expires_at < $2`, l.Person, now); err != nil {
		return fmt.Errorf("delete older reset links: %w", err)
	}
	const q = `INSERT INTO reset_link (` + resetLinkColumns + `, created_at, code_hash) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)`
	err := store.Exec(ctx, tx, q, l.ID, l.Person, l.issuer, l.org, l.Password, l.SecondFactor, l.Expires.UnixMicro(), now, r.resetLinkHash(l.Code))
	return errs.While("insert reset link", err)
}

// effectsInOrgs returns an audit record about l for each organisation of its person.
func effectsInOrgs(ctx context.Context, tx *store.Tx, action string, l ResetLink) ([]iam.Effect, error) {
	orgs, err := store.Column[auth.OrgID](ctx, tx, `SELECT org FROM member WHERE person = $1 ORDER BY org`, l.Person)
	if err != nil {
		return nil, fmt.Errorf("list organisations: %w", err)
	}
	var all []iam.Effect
	for _, org := range orgs {
		all = append(all, iam.Effect{Org: org, Action: action, Target: l.Person, Detail: l.detail()})
	}
	return all, nil
}

// checkResetHelps refuses a link for only the second factor if the person could not sign in after using it.
func checkResetHelps(ctx context.Context, tx *store.Tx, p records.Person, scope ResetScope) error {
	if scope.Password {
		return nil
	}
	hasFactor, err := records.HasFactor(ctx, tx, p.ID)
	if err != nil {
		return err
	}
	if !hasFactor {
		return errs.E(errs.Conflict, "this account has no second factor to reset")
	}
	org, err := providerOrg(ctx, tx, p.ID)
	if err != nil {
		return err
	}
	if org == "" && !p.Password {
		return errs.E(errs.Conflict, "this account has no password, and could not sign in without its passkey; reset the password too")
	}
	return nil
}

// cancelResetLink ends a link during an incident. org is empty for an incident of the whole server.
func (r *Service) cancelResetLink(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	err := a.MayAdminister()
	if org != "" {
		err = r.access.May(ctx, a, org, rbac.MemberWrite, rbac.WholeOrg)
	}
	if err != nil {
		return err
	}
	return r.core.Change(store.ForAll(ctx), a, func(tx *store.Tx) (iam.Effect, error) {
		e := iam.Effect{Org: org, Action: "reset-link.delete", Target: id}
		res, err := tx.ExecContext(ctx, `DELETE FROM reset_link WHERE within = $1 AND id = $2`, org, id)
		return e, store.Found(res, err, errs.E(errs.NotFound, "reset link %q not found", iam.Clip(id)))
	})
}
