package people

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/oidc"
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

	RefreshToken secret.String // zero: none

	isApart bool // they have said that the member with their address is somebody else
}

// ExternalOf returns the External of a checked identity.
func ExternalOf(id oidc.Identity) External {
	return External{Subject: id.Subject, Name: id.Name, Groups: id.Groups, Methods: id.Methods, Email: id.Email, EmailVerified: id.EmailVerified,
		RefreshToken: id.RefreshToken}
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

// SignInExternal signs in whom a provider asserts x of. Their membership is what their groups stand for now, within what
// administrators have decided. Without one they are refused. Somebody who may be a member already gets a JoinError.
func (r *Service) SignInExternal(ctx context.Context, through SignInProvider, x External, address, userAgent string) (secret.String, iam.Actor, error) {
	return r.signInExternal(ctx, &externalSignIn{through: through, x: x, address: address, userAgent: userAgent})
}

// An externalSignIn is one sign-in through a provider.
type externalSignIn struct {
	through            SignInProvider
	x                  External
	address, userAgent string
	// At most one of these names the account that x is to be joined with.
	joins      *iam.Actor
	invitation secret.String

	// The results of the transaction.
	token   secret.String
	actor   iam.Actor
	refused error // the changes are committed all the same
}

func (r *Service) signInExternal(ctx context.Context, in *externalSignIn) (secret.String, iam.Actor, error) {
	if in.x.Subject == "" || iam.CheckIdentifier("subject", in.x.Subject, 255) != nil || len(in.x.Subject) > 255 {
		return secret.String{}, iam.Actor{}, errs.E(errs.Invalid, "the provider does not say who you are (sub)")
	}
	in.x.Email, _ = normalEmail(in.x.Email) // a malformed address counts as none, and does not prevent signing in
	in.token = tokens.NewToken()
	err := r.core.ChangeMany(store.ForAll(ctx), iam.Actor{Address: in.address}, func(tx *store.Tx) (did []iam.Effect, err error) {
		p, err := stillProvider(ctx, tx, in.through)
		if err != nil {
			return nil, err
		}
		switch {
		case in.joins != nil:
			did, err = r.joinProved(ctx, tx, p, in.x, *in.joins)
		case in.invitation.Reveal() != "":
			did, err = r.joinInvited(ctx, tx, p, in.x, in.invitation)
		}
		if err != nil {
			return nil, err
		}
		e := iam.Effect{Org: p.Org, Action: "signin", Detail: map[string]any{"purpose": ForConsole, "by": "provider " + p.Name, "subject": iam.Clip(in.x.Subject)}}
		if err := r.enterExternal(ctx, tx, p, in, &e); err != nil {
			return nil, err
		}
		if in.refused != nil {
			e.Action, e.Detail["refused"] = "signin.refused", errs.Message(in.refused)
		}
		return append(did, e), nil
	})
	if err != nil {
		return secret.String{}, iam.Actor{}, err
	}
	if in.refused != nil {
		return secret.String{}, iam.Actor{}, in.refused
	}
	return in.token, in.actor, nil
}

// stillProvider reads a provider again, and refuses if it has changed whom it lets in.
func stillProvider(ctx context.Context, tx *store.Tx, was SignInProvider) (SignInProvider, error) {
	p, err := readProvider(ctx, tx, was.Org, was.Name)
	if err != nil && errs.CodeOf(err) != errs.NotFound {
		return p, err
	}
	if err != nil || p.uid != was.uid || !p.same(was) {
		return p, errNoExternal
	}
	return p, nil
}

// enterExternal finds or makes the account of a subject, updates its membership, and opens its session unless it sets in.refused.
func (r *Service) enterExternal(ctx context.Context, tx *store.Tx, p SignInProvider, in *externalSignIn, e *iam.Effect) error {
	person, err := r.externalPerson(ctx, tx, p, in.x, e)
	if join, isJoin := errors.AsType[*JoinError](err); isJoin {
		e.Target, e.By, in.refused = "sign-in", auth.Principal{Kind: auth.System, ID: "sign-in"}, join
		return nil
	}
	if err != nil {
		return err
	}
	e.Target, e.By = person.ID, auth.Principal{Kind: auth.Person, ID: person.ID}
	isVerified := slices.ContainsFunc(in.x.Methods, func(m string) bool { return slices.Contains(p.SecondFactor, m) })
	in.actor = iam.Actor{Principal: e.By, Address: in.address, Provider: p.uid, Within: p.Org, Verified: isVerified || in.joins != nil && in.joins.Verified}
	if err := r.access.UnlockedActor(ctx, in.actor, p.Org); err != nil {
		return err
	}
	in.refused, err = r.provide(ctx, tx, p, person, in.x, e)
	if err != nil || in.refused != nil {
		return err
	}
	if err := r.keepRefreshToken(ctx, tx, p, person.ID, in.x.RefreshToken); err != nil {
		return err
	}
	n := NewSession{Purpose: ForConsole, Token: in.token, UserAgent: in.userAgent, By: "provider " + p.Name, RecordedIn: p.Org}
	in.actor.Session, err = InsertSession(ctx, r, tx, in.actor, n)
	e.Detail["session"], e.Detail["second_factor"] = in.actor.Session, in.actor.Verified
	return err
}

// personOfSubject returns the id of the account that a subject of p signs in to, or "".
func personOfSubject(ctx context.Context, tx *store.Tx, p SignInProvider, subject string) (string, error) {
	const q = `SELECT person FROM sign_in_subject WHERE provider = $1 AND subject IN ($2, $3)`
	id, err := store.Value[string](ctx, tx, q, p.uid, sealed.SignInSubject.Hash(tx, subject), subject)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return id, errs.While("look for subject", err)
}

func insertSubject(ctx context.Context, tx *store.Tx, p SignInProvider, subject, person string, isJoined bool) error {
	const q = `INSERT INTO sign_in_subject (org, provider, subject, sealed_subject, person, joined) VALUES ($1, $2, $3, $4, $5, $6)`
	hash := sealed.SignInSubject.Hash(tx, subject)
	err := sealed.Exec(ctx, tx, q, p.Org, p.uid, hash, sealed.SignInSubject.Arg(subject, p.Org, p.uid, person), person, isJoined)
	return errs.While("insert subject", err)
}

// externalPerson returns who a subject is here. Whoever comes for the first time gets a new account, or a JoinError.
// Nobody gets into an existing account by what a provider says.
func (r *Service) externalPerson(ctx context.Context, tx *store.Tx, p SignInProvider, x External, e *iam.Effect) (records.Person, error) {
	id, err := personOfSubject(ctx, tx, p, x.Subject)
	if err != nil {
		return records.Person{}, err
	}
	if id != "" {
		person, err := records.ReadPerson(ctx, tx, id)
		if err == nil && person.Disabled {
			err = errs.E(errs.Denied, "this account is disabled")
		}
		return person, err
	}
	refused, err := checkNewcomer(ctx, tx, p, "", x, e)
	if err != nil {
		return records.Person{}, err
	}
	if join, isJoin := errors.AsType[*JoinError](refused); isJoin {
		return records.Person{}, join
	}
	person := records.Person{ID: tokens.NewUID(), Name: cmp.Or(shortName(x.Name), shortName(x.Subject)), Created: r.core.Now()}
	if err := records.InsertPerson(ctx, tx, person); err != nil {
		return person, err
	}
	return person, insertSubject(ctx, tx, p, x.Subject, person.ID, false)
}

// shortName makes a name from a provider fit to be stored.
func shortName(name string) string {
	letters := []rune(strings.TrimSpace(iam.Clip(name)))
	return string(letters[:min(len(letters), 100)])
}
