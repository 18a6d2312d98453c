package people

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/tokens"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// External is what a sign-in provider asserts of somebody. The caller has checked
// that it does.
type External struct {
	Subject string
	Name    string
	Groups  []string
	Methods []string // amr and acr

	Email         string
	EmailVerified bool
}

// errNoExternal is the answer wherever somebody may not come in through a provider
// and has proved nothing.
var errNoExternal = errs.E(errs.NotFound, "there is no such sign-in")

// SignInNames returns the names of the providers through which people sign in to
// an organisation. For one that there is not, there are none.
func (r *Service) SignInNames(ctx context.Context, org auth.OrgID) ([]string, error) {
	all, err := iam.List[SignInProvider](iam.ForOrg(ctx, org), r.core, `SELECT `+providerColumns+` FROM sign_in_provider WHERE org = $1 AND NOT disabled ORDER BY name`, org)
	names := make([]string, 0, len(all))
	for _, p := range all {
		names = append(names, p.Name)
	}
	return names, err
}

// SignInThrough returns a provider for somebody who wants to sign in through it,
// with the secret that we have there.
func (r *Service) SignInThrough(ctx context.Context, org auth.OrgID, name string) (SignInProvider, secret.String, error) {
	var p SignInProvider
	err := r.core.View(iam.ForOrg(ctx, org), func(tx *store.Tx) error {
		o, err := records.ReadOrg(ctx, tx, org)
		if err == nil {
			p, err = readProvider(ctx, tx, org, name)
		}
		if err == nil && (o.Disabled || p.Disabled) || errs.CodeOf(err) == errs.NotFound && err != nil {
			err = errNoExternal
		}
		return err
	})
	if err != nil || !p.HasSecret() {
		return p, secret.String{}, err
	}
	key, err := r.core.Ring.Open(p.purpose(), p.sealed)
	if err != nil {
		return p, secret.String{}, iam.Outage.Wrap(err)
	}
	return p, secret.New(string(key)), nil
}

// SignInExternal signs in whom a provider asserts x of. Their membership is what their groups
// stand for now, within what administrators have decided. Without one they are refused.
func (r *Service) SignInExternal(ctx context.Context, through SignInProvider, x External, address, userAgent string) (secret.String, iam.Actor, error) {
	if x.Subject == "" || len(x.Subject) > 255 || iam.CheckIdentifier("subject", x.Subject, 255) != nil {
		return secret.String{}, iam.Actor{}, errs.E(errs.Invalid, "the provider does not say who you are (sub)")
	}
	token := tokens.NewToken()
	var a iam.Actor
	var refused error
	err := r.core.Change(store.ForAll(ctx), iam.Actor{Address: address}, func(tx *store.Tx) (e iam.Effect, err error) {
		p, err := readProvider(ctx, tx, through.Org, through.Name)
		if errs.CodeOf(err) == errs.NotFound && err != nil || err == nil && (p.uid != through.uid || !p.same(through)) {
			return e, errNoExternal // it was changed meanwhile
		}
		if err != nil {
			return e, err
		}
		e = iam.Effect{Org: p.Org, Action: "signin", Detail: map[string]any{"purpose": ForConsole, "by": "provider " + p.Name, "subject": iam.Clip(x.Subject)}}
		person, err := r.externalPerson(ctx, tx, p, x)
		if err != nil {
			return e, err
		}
		e.Target, e.By = person.ID, auth.Principal{Kind: auth.Person, ID: person.ID}
		a = iam.Actor{Principal: e.By, Address: address, Provider: p.uid, Within: p.Org, Verified: slices.ContainsFunc(x.Methods, func(m string) bool { return slices.Contains(p.SecondFactor, m) })}
		if err := r.access.UnlockedActor(ctx, a, p.Org); err != nil {
			return e, err
		}
		if refused, err = r.provide(ctx, tx, p, person, x, &e); err != nil {
			return e, err
		}
		if refused != nil {
			e.Action, e.Detail["refused"] = "signin.refused", errs.Message(refused)
			return e, nil // what the membership was brought in line with is kept
		}
		n := NewSession{Purpose: ForConsole, Token: token, UserAgent: userAgent, By: "provider " + p.Name, RecordedIn: p.Org}
		a.Session, err = InsertSession(ctx, r, tx, a, n)
		e.Detail["session"], e.Detail["second_factor"] = a.Session, a.Verified
		return e, err
	})
	if err == nil {
		err = refused
	}
	if err != nil {
		return secret.String{}, iam.Actor{}, err
	}
	return token, a, nil
}

// externalPerson returns who a subject is here. Whoever comes for the first time
// is made: nobody gets into an account that there is.
func (r *Service) externalPerson(ctx context.Context, tx *store.Tx, p SignInProvider, x External) (records.Person, error) {
	var id string
	hash := sealed.SignInSubject.Hash(tx, x.Subject)
	err := tx.QueryRowContext(ctx, `SELECT person FROM sign_in_subject WHERE provider = $1 AND subject IN ($2, $3)`, p.uid, hash, x.Subject).Scan(&id)
	if err == nil {
		person, err := records.ReadPerson(ctx, tx, id)
		if err == nil && person.Disabled {
			err = errs.E(errs.Denied, "this account is disabled")
		}
		return person, err
	}
	if !errors.Is(err, sql.ErrNoRows) {
		return records.Person{}, fmt.Errorf("look for subject: %w", err)
	}
	person := records.Person{Name: cmp.Or(shortName(x.Name), shortName(x.Subject)), Created: r.core.Now()}
	person.ID = tokens.NewUID()
	if err := records.InsertPerson(ctx, tx, person); err != nil {
		return person, err
	}
	const q = `INSERT INTO sign_in_subject (org, provider, subject, sealed_subject, person) VALUES ($1, $2, $3, $4, $5)`
	err = sealed.Exec(ctx, tx, q, p.Org, p.uid, hash, sealed.SignInSubject.Arg(x.Subject, p.Org, p.uid, person.ID), person.ID)
	return person, errs.While("insert subject", err)
}

// shortName makes a name from a provider fit to be stored.
func shortName(name string) string {
	letters := []rune(strings.TrimSpace(iam.Clip(name)))
	return string(letters[:min(len(letters), 100)])
}
